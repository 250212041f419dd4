// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/text/finding"
)

func TestMetricIsFoundByName(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, log, values, doubt string }{
		{"loss", "loss=0.3", "[0.3]", ""},
		{"loss", "loss: 0.3\n", "[0.3]", ""},
		{"loss", "loss = 3e-1", "[0.3]", ""},
		{"loss", "Loss: 0.3, acc: 1", "[0.3]", ""},
		{"loss", "{'loss': 0.3}", "[0.3]", ""},
		{"loss", "{\"loss\":0.3,\"a\":1}", "[0.3]", ""},
		{"loss", "epoch 3 loss 0.3 acc 0.9", "[0.3]", ""},
		{"loss", "The loss is 0.3.", "[0.3]", ""},
		{"loss", "loss=tensor(0.3, device='cuda:0')", "[0.3]", ""},
		{"loss", "loss: tensor([0.3])", "[0.3]", ""},
		{"loss", "loss=np.float64(0.3)", "[0.3]", ""},
		{"loss", "\u001b[1mloss\u001b[0m: \u001b[32m.3\u001b[0m", "[0.3]", ""},
		{"loss", "INFO:root:loss=0.3", "[0.3]", ""},
		{"loss", "val_loss=1 loss=0.3 loss_scale=2", "[0.3]", ""},
		{"loss", "loss: 0.3 val loss: 2", "[0.3]", ""},
		{"loss", "Test loss: 0.3", "[0.3]", ""},
		{"loss", "loss=mse\nloss=0.3\nbest loss: 0.1", "[0.3]", ""},
		{"loss", "loss=0.3\n  loss = 0.5 * error", "[0.3]", ""},
		{"loss", "loss: 0.3 +/- 0.1", "[0.3]", ""},
		{"loss", "\r1/9 [2it/s, loss=2]\r2/9 [2it/s, loss=2]\r3/9 [2it/s, loss=1]", "[2 1]", ""},
		{"loss", "loss=2\nfinal loss: 1", "[2 1]", ""},
		{"loss", "loss 2.0\nloss 1", "[2 1]", ""},
		{"loss", "opt=adam loss=2\nloss=tensor(1.)", "[2 1]", ""},
		{"loss", "loss=1\nloss=nan", "[1 NaN]", ""},
		{"loss", "loss=1\nloss: -Inf", "[1 NaN]", ""},
		{"loss", "val_loss=1 val/loss=1 val.loss=1 loss_scale=1 loss2=1 --loss 1.5", "[]", ""},
		{"loss", "computing loss 3 times", "[]", ""},
		{"loss", "loss: info", "[]", ""},
		{"loss", "saved loss=0.3.ckpt", "[]", ""},
		{"loss", "loss: 0,3", "[]", "not one plain number"},
		{"loss", "loss=1\nloss: 45/50", "[]", "not one plain number"},
		{"loss", "loss: 45 / 50", "[]", "not one plain number"},
		{"loss", "loss: 1.5k", "[]", "not one plain number"},
		{"loss", "loss: [1, 2]", "[]", "not one plain number"},
		{"loss", "loss: 2 -> 1", "[]", "not one plain number"},
		{"loss", "loss=1\nloss=None", "[]", "not one plain number"},
		{"loss", "loss=1\nloss: NA", "[]", "not one plain number"},
		{"loss", "0.3 loss 0.9 acc", "[]", "not one plain number"},
		{"loss", "g: loss=1, d: loss=2", "[]", "not one plain number"},
		{"loss", "train loss: 1 val loss: 2", "[]", "as in val_loss"},
		{"loss", "[train] step 1 loss=1\n[val] step 1 loss=2", "[]", "as in val_loss"},
		{"loss", "loss: 1\nTest loss: 2", "[1]", "name test_loss"},
		{"val_loss", "train loss: 1 val loss: 2", "[2]", ""},
		{"val_loss", "[val] loss=2", "[2]", ""},
		{"val_loss", "val/loss=2 best_val_loss=1", "[2]", ""},
		{"top1", "top1=1 top5=2\ntop5=3 top1=4\ntop1=5 top5=6", "[1 4 5]", ""},
		{"loss", "loss=1\rloss=1\rother\nloss=1", "[1 1]", ""},
		{"loss", "loss=1\nloss=2 " + strings.Repeat("x", maxLine) + "\nloss=3", "[1 3]", ""},
		{"größe", "45%|███▌  | GRÖßE=−1", "[-1]", ""},
		{"acc", "acc: 91.2% accuracy: 1", "[91.2]", ""},
	} {
		s := NewNameScanner(tt.name)
		for _, b := range []byte(tt.log) {
			_, _ = s.Write([]byte{b})
		}
		s.EndLine()
		series, doubt := ChoosePrinted([]*NameScanner{s})
		if got := fmt.Sprint(series.GetValues()); got != tt.values {
			t.Errorf("%q: got %s, want %s", tt.log, got, tt.values)
		}
		if finding.PrintedMetricUnclear.Is(doubt) != (tt.doubt != "") || !strings.Contains(doubt.GetText(), tt.doubt) {
			t.Errorf("%q: got the doubt %q, want %q", tt.log, doubt.GetText(), tt.doubt)
		}
	}
}
