// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"io"
	"slices"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func BenchmarkScanners(b *testing.B) {
	pattern, err := CompilePattern(&volleyv1.Metric{Name: "loss", Pattern: `\bloss['=: ]+([\d.]+)`})
	if err != nil {
		b.Fatal(err)
	}
	for _, form := range []struct{ name, line string }{
		{"steps", "epoch 3 step %d of the training, lr=0.001 loss=%.4f\n"},
		{"bar", "\rEpoch 3:  45%%|████████▌           | %d/90000 [00:12<00:15, 35.1it/s, loss=%.4f]"},
		{"keras", "\x1b[1m%d/1875\x1b[0m \x1b[32m━━━━━━━━━━━━━━━━━━━━\x1b[0m \x1b[1m4s\x1b[0m 2ms/step - accuracy: 0.91 - loss: %.4f\b\b\b\b\b\b\b\b\r"},
		{"json", "{'step': %d, 'loss': %.4f, 'grad_norm': 1.25, 'learning_rate': 5e-05}\n"},
		{"short", "%d loss=%.4f\n"},
		{"other", "INFO read batch %d from the second shard in %.4f seconds\n"},
	} {
		var log []byte
		for step := 1; len(log) < 1<<20; step++ {
			log = fmt.Appendf(log, form.line, step, 1+1/float64(step%997+1))
		}
		measure := func(by string, scanner io.Writer) {
			b.Run("log="+form.name+"/by="+by, func(b *testing.B) {
				b.SetBytes(int64(len(log)))
				b.ReportAllocs()
				for b.Loop() {
					for part := range slices.Chunk(log, 64<<10) {
						_, _ = scanner.Write(part)
					}
				}
			})
		}
		measure("name", NewNameScanner("loss"))
		measure("pattern", &Scanner{Pattern: pattern, History: &History{Main: "loss"}})
	}
}
