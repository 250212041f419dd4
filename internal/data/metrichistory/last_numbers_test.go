// SPDX-License-Identifier: Apache-2.0

package metrichistory

import (
	"fmt"
	"strings"
	"testing"
)

func TestPrintedNamesAndTheirLastValues(t *testing.T) {
	t.Parallel()
	for log, want := range map[string]string{
		"loss=0.3 acc=0.9\n":                          "loss=0.3 acc=0.9",
		"loss=2\nacc: 0.5\r\nloss=1e-3":               "acc=0.5 loss=0.001",
		"Test accuracy: 0.93\n":                       "Test_accuracy=0.93",
		"train loss: 0.2, val loss: 0.3\n":            "train_loss=0.2 val_loss=0.3",
		"{'eval/f1': 0.7}\n":                          "eval/f1=0.7",
		"\x1b[32mspeed=10\x1b[0m\n":                   "speed=10",
		"loss=0.3\nloss=nan\n":                        "loss=NaN",
		"share=3/10 took=1:30 size=1.5k opt=adam\n":   "",
		"at 12:30, see http://localhost:8080/x\n42\n": "",
		"a=1 b=2 c=3 d=4 e=5 f=6 g=7 h=8 i=9\n":       "b=2 c=3 d=4 e=5 f=6 g=7 h=8 i=9",
	} {
		var got []string
		for _, name := range FindPrintedNames([]byte(log)) {
			value, _ := NewNumberFinder(name).FindLast([]byte(log))
			got = append(got, fmt.Sprintf("%s=%g", name, value))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %v, want %s", log, got, want)
		}
	}
}
