// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// ddpScript makes one step of SGD from 0. Its two ranks have the gradients -1 and -3, so the weight ends at twice the rate.
const ddpScript = `import os
import hydra
from hydra.core.hydra_config import HydraConfig

os.environ["PROJECT_ROOT"] = os.path.dirname(os.path.abspath(__file__))

@hydra.main(config_path=".", config_name="config", version_base="1.3")
def main(config):
    import lightning, torch

    class Model(lightning.LightningModule):
        def __init__(self):
            super().__init__()
            self.weight = torch.nn.Parameter(torch.zeros(()))
        def training_step(self, batch):
            return -self.weight * batch.sum()
        def configure_optimizers(self):
            return torch.optim.SGD(self.parameters(), config.lr)

    assert os.path.exists(config.root + "/train.py")
    model, trainer = Model(), lightning.Trainer(accelerator="cpu", devices=2, strategy="ddp", max_epochs=1, barebones=True)
    trainer.fit(model, torch.utils.data.DataLoader([1.0, 3.0]))
    with open(f"{HydraConfig.get().runtime.output_dir}/rank{trainer.global_rank}", "w") as file:
        print(model.weight.item(), file=file)
    return model.weight.item()

if __name__ == "__main__":
    main()
`

//test:guides
func TestHydraLauncherWithLightningDDP(t *testing.T) {
	t.Parallel()
	bin := guidetest.Python(t, "../../examples/training/requirements.txt")
	source, err := filepath.Abs("../../python/src")
	if err != nil {
		t.Fatal(err)
	}
	f := newFolder(t)
	f.write("train.py", ddpScript)
	f.write("config.yaml", "lr: 1\nroot: ${oc.env:PROJECT_ROOT}\n")
	cmd := waittest.Command(t, filepath.Join(bin, "python"), "train.py", "-m", "hydra/launcher=volley", "hydra.sweep.dir=out", "hydra.job.chdir=true", "lr=0.25,2")
	cmd.Dir, cmd.Env = f.dir, append(os.Environ(), "PYTHONPATH="+source, "VOLLEY_BINARY="+volley)
	if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "left running") {
		t.Fatalf("%v\n%s", err, out)
	}
	for file, want := range map[string]string{"out/0/rank0": "0.5", "out/0/rank1": "0.5", "out/1/rank0": "4.0", "out/1/rank1": "4.0"} {
		got, err := os.ReadFile(filepath.Join(f.dir, file))
		if string(got) != want+"\n" {
			t.Errorf("%s has the weight %q (%v), want %s", file, got, err, want)
		}
	}
}
