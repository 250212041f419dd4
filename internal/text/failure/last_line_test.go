// SPDX-License-Identifier: Apache-2.0

package failure

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const traceback = "Traceback (most recent call last):\n  File \"/w/train.py\", line 7, in <module>\n    main()\n    ~~~~^^\n"

const (
	hydraAdvice    = "\nSet the environment variable HYDRA_FULL_ERROR=1 for a complete stack trace.\n"
	torchrunReport = "W0102 10:00:00.004000 64 torch/distributed/elastic/multiprocessing/api.py:1033] Sending process 73 closing signal SIGTERM\n" +
		"E0102 10:00:00.121000 64 torch/distributed/elastic/multiprocessing/api.py:1007] failed (exitcode: -9) local_rank: 1\n" +
		traceback + "torch.distributed.elastic.multiprocessing.errors.ChildFailedError: \n=====\ntrain.py FAILED\n-----\nFailures:\n" +
		"  <NO_OTHER_FAILURES>\n-----\nRoot Cause (first observed failure):\n[0]:\n  rank      : 1 (local_rank: 1)\n  error_file: <N/A>\n=====\n"
	lostPeer      = "[rank0]:   File \"a.py\", line 1\n[rank0]: RuntimeError: [../gloo/transport/tcp/pair.cc:534] Connection closed by peer\n"
	failedCommand = "subprocess.CalledProcessError: Command 'a' returned non-zero exit status 1."
)

func TestWithoutLauncherReport(t *testing.T) {
	t.Parallel()
	for own, report := range map[string]string{
		traceback + "ValueError: x":         "\n" + torchrunReport,
		traceback + "ValueError:\n x":       "\n" + torchrunReport,
		traceback + "ValueError: x\nmore\n": "",
		torchrunReport:                      "",
	} {
		if got := string(WithoutLauncherReport([]byte(own + report))); got != own {
			t.Errorf("got %q, want %q", got, own)
		}
	}
}

func TestLastLine(t *testing.T) {
	t.Parallel()
	const bar = "\r 45%|████▌     | 45/100 [00:01<00:01, 40.12it/s, loss=0.3]"
	for _, c := range []struct{ name, stdout, stderr, want string }{
		{"nothing", "", "\n\n-----\n", ""},
		{"plain", "step 1\n", "reading\nbad input\n\n", "bad input"},
		{"only stdout", "step 1\nno rows\n", "", "no rows"},
		{"an error on stdout", "ERROR no rows\n", "loading\n", "ERROR no rows"},
		{"a metric called error", "train error 0.3\n", "bad input\n", "bad input"},
		{"a warning beside stdout", "no rows\n", "a.py:3: UserWarning: slow\n  warn()\n", "no rows"},
		{"only a warning", "", "WARNING: disk is full\n", "WARNING: disk is full"},
		{"python", "", traceback + "ValueError: bad value\n", "ValueError: bad value"},
		{"an exception of any name", "", traceback + "data.Empty: no rows\nsee the manual\n", "data.Empty: no rows"},
		{"chained exceptions", "", traceback + "KeyError: 'a'\n\nDuring handling of the above exception, another exception occurred:\n\n" + traceback + "OSError: full\n", "OSError: full"},
		{"a message of several lines", "", traceback + "RuntimeError: CUDA error: device-side assert triggered\nKernel errors may be reported later.\nSet a variable to debug.\n\n", "RuntimeError: CUDA error: device-side assert triggered"},
		{"a cause on the next line", "", traceback + "RuntimeError: Error(s) in loading state_dict:\n\tMissing key: \"fc.bias\"\n\tsize mismatch\n", "RuntimeError: Error(s) in loading state_dict: Missing key: \"fc.bias\""},
		{"nothing after a colon", "", "error: cannot read:\n---\n", "error: cannot read:"},
		{"an exception that was handled", "", traceback + "OSError: busy\ncp: cannot stat 'a': No such file or directory\n", "cp: cannot stat 'a': No such file or directory"},
		{"an exception long ago", "", traceback + "OSError: busy\n" + strings.Repeat("going on\n", 20) + "no rows\n", "no rows"},
		{"lines on the way out", "", traceback + "ValueError: x\nwandb: Synced 5 files\n[W1228 10:00:00.1 Group.cpp:1] not destroyed\nmake: *** [all] Error 1\n", "ValueError: x"},
		{"a rank", "", "[rank3]: Traceback (most recent call last):\n[rank3]:   File \"a.py\", line 1\n[rank3]: KeyboardInterrupt\n", "KeyboardInterrupt"},
		{"hydra", "", traceback + "KeyError: 'lr'\n    full_key: lr\n" + hydraAdvice, "KeyError: 'lr'"},
		{"a target of hydra", "", "Error in call to target 'a.Net':\nTypeError('no width')\nfull_key: net\n" + hydraAdvice, "Error in call to target 'a.Net': TypeError('no width')"},
		{"a config of hydra", "", "Could not find 'net/big'\n\nAvailable options in 'net':\n\tsmall\nConfig search path:\n\tprovider=hydra\n" + hydraAdvice, "Could not find 'net/big'"},
		{"torchrun", "step 1\n", "[rank1]: ValueError: x\n" + torchrunReport, "ValueError: x"},
		{"torchrun with --tee", "", "[default1]:[rank1]: ValueError: x\n" + torchrunReport, "ValueError: x"},
		{"torchrun, hydra and ranks that lose their peer", "", "[rank1]: ValueError: x\n" + strings.Repeat(hydraAdvice+lostPeer, 15) + torchrunReport, "ValueError: x"},
		{"torchrun and argparse", "", "train.py: error: no --lr\n" + torchrunReport, "train.py: error: no --lr"},
		{"torchrun after a kill", "step 1\n", "loading\n" + torchrunReport, "failed (exitcode: -9) local_rank: 1"},
		{"accelerate", "", traceback + "ValueError: x\n\nThe above exception was the direct cause of the following exception:\n\n" + traceback + failedCommand, "ValueError: x"},
		{"a silent command", "", "loading\n" + traceback + failedCommand, failedCommand},
		{"deepspeed", "", "ValueError: x\n[INFO] [launch.py:319:sigkill_handler] Killing subprocess 7\n[ERROR] [launch.py:325:sigkill_handler] ['python'] exits with return code = 1\n", "ValueError: x"},
		{"colours", "", "\x1b[1;35mValueError\x1b[0m: \x1b[35mbad\x1b[0m\n\x1b[0m\x1b[?25h\n", "ValueError: bad"},
		{"bars after the error", "", "no rows\n" + bar + bar + "\n[=====>     ] 45\n━━━━━━ 3s 2ms/step\n", "no rows"},
		{"an error on the line of a bar", "", bar + "no rows\n", "no rows"},
		{"only bars", "", bar + "\r3it [00:01,  2.00s/it]", ""},
		{"windows", "", "no rows\r\n", "no rows"},
		{"shell with -x", "", "+ trian\nsh: 1: trian: not found\n+ exit 127\n", "sh: 1: trian: not found"},
		{"go", "", "panic: index out of range [3]\n\ngoroutine 1 [running]:\nmain.main()\n\t/w/main.go:8 +0x1d\nexit status 2\n", "panic: index out of range [3]"},
		{"java", "", "Exception in thread \"main\" java.lang.IllegalStateException: empty\n\tat A.main(A.java:3)\n", "Exception in thread \"main\" java.lang.IllegalStateException: empty"},
		{"not UTF-8", "", "bad \xff\n", "bad \ufffd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if got := LastLine([]byte(c.stdout), []byte(c.stderr)); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestNumbersWithFewValuesStayApart(t *testing.T) {
	t.Parallel()
	for tasks, want := range map[int][]string{
		2:   {"1 item 0: HTTP 401", "1 item 1: HTTP 429"},
		5:   {"2 item *: HTTP 401", "3 item *: HTTP 429"},
		100: {"25 item *: HTTP 401", "75 item *: HTTP 429"},
	} {
		var lines LastLines
		for i := range tasks {
			status := []int{401, 429, 429, 429}[i%4]
			lines.Add(&volleyv1.Child{Index: uint64(i), Attempts: []*volleyv1.Attempt{{}}}, fmt.Sprintf("item %d: HTTP %d", i, status))
		}
		var got []string
		for _, g := range lines.mergedGroups() {
			got = append(got, fmt.Sprint(g.Tasks.GetCount(), " ", g.Line()))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%d tasks: %s", tasks, diff)
		}
	}
}

func BenchmarkLastLine(b *testing.B) {
	for name, line := range map[string]string{
		"traceback": traceback + "ValueError: bad value 3\n",
		"log":       "2026-01-02 10:00:00 INFO epoch 3, step 1200: loss 0.312, learning rate 0.0003\n",
		"bars":      "\r 45%|████▌     | 45/100 [00:01<00:01, 40.12it/s, loss=0.3]",
	} {
		tail := []byte(strings.Repeat(line, TailBytes/len(line)))
		b.Run(fmt.Sprint("output=", name), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				LastLine(tail, tail)
			}
		})
	}
}
