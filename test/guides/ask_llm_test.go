// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/buildtest"
	"github.com/volley-batch/volley/internal/testing/guidetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

const (
	tokensPerMinute = 30_000
	// countedWindow is less than a minute, since a busy machine may read a request seconds after it was sent.
	countedWindow = 50 * time.Second
	// promptCount prompts need more than the tokens of a minute.
	promptCount = 160
	// callsInFlight is the guide's batch.
	callsInFlight = 32
)

// newModelWorkspace has the clients of both makers talk to a local server with HTTPS.
func newModelWorkspace(t *testing.T) (*workspace, *modelServer) {
	python := guidetest.Python(t, "../../examples/ask-llm/requirements.txt")
	bin := t.TempDir()
	models := &modelServer{}
	server := httptest.NewUnstartedServer(models)
	server.EnableHTTP2 = true
	server.StartTLS()
	models.url = server.URL
	t.Cleanup(server.Close)
	roots := filepath.Join(bin, "roots.pem")
	source, err := filepath.Abs("../../python/src")
	w := newWorkspace(t, "ask-llm", "PATH="+bin+":"+python+":"+os.Getenv("PATH"), "PYTHONPATH="+source, "SSL_CERT_FILE="+roots, "MODEL=small",
		"SERVER_URL="+server.URL, "OPENAI_API_KEY="+apiKey, "ANTHROPIC_API_KEY="+apiKey)
	w.must(err)
	w.must(os.WriteFile(roots, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o644))
	w.must(buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"))
	return w, models
}

func writeAskScript(w *workspace, script string) {
	w.must(os.WriteFile(filepath.Join(w.project, "ask.py"), []byte(script), 0o644))
}

// peakUse returns the largest sum of amounts in any window.
func peakUse(calls []modelCall, window time.Duration, amountOf func(modelCall) int) (peak int) {
	for _, first := range calls {
		sum := 0
		for _, c := range calls {
			if since := c.at.Sub(first.at); since >= 0 && since < window {
				sum += amountOf(c)
			}
		}
		peak = max(peak, sum)
	}
	return peak
}

// checkError continues the loop at the end of the guide's script. The client pickles only the class and the status of an error.
const checkError = `    if isinstance(answer, volley.ItemError):
        error = answer.error
        assert isinstance(error, openai.BadRequestError) and error.status_code == 400, repr(error)
        assert "not accepted" in str(answer)
`

// TestAskLLM kills the script of docs/guides/llm-apis.md halfway, together with its coordinator and worker.
func TestAskLLM(t *testing.T) {
	w, server := newModelWorkspace(t)
	_, script, _ := strings.Cut(readFromTree(t, "examples/ask-llm/ask.py"), "\n") // the manual leaves the licence out
	createLimit := fmt.Sprintf("volley limit create llm --rate 500/1m --dimension tokens=%d/1m --keep-answers", tokensPerMinute)
	const setPrices = "volley limit set llm --price " + modelPrices + " --budget 50/calendar-month"
	if page := readFromTree(t, "docs/guides/llm-apis.md"); !strings.Contains(page, script) || !strings.Contains(page, createLimit+"\n"+setPrices) {
		t.Error("the manual has another script or limit")
	}
	var prompts []string
	for i := range promptCount {
		prompts = append(prompts, fmt.Sprint("prompt ", i))
	}
	prompts[7] = badPrompt
	w.must(os.WriteFile(filepath.Join(w.project, "prompts.txt"), []byte(strings.Join(prompts, "\n")), 0o644))
	toLocalServer := strings.NewReplacer("api.openai.com", "127.0.0.1", "AsyncOpenAI(", fmt.Sprintf("AsyncOpenAI(base_url=%q, ", server.url+"/v1"))
	script = toLocalServer.Replace(script) + checkError
	writeAskScript(w, script)
	w.run(createLimit)
	w.run(setPrices)

	first := w.start("python ask.py > ../first-answers")
	waittest.Until(t, "half of the answers", func() bool { return len(server.readLog()) >= promptCount/2 })
	var owner struct{ PID int }
	w.must(json.Unmarshal([]byte(w.run("cat .volley/endpoint.json")), &owner))
	if owner.PID <= 0 {
		t.Fatal("no process owns .volley")
	}
	w.must(syscall.Kill(owner.PID, syscall.SIGKILL))
	w.stop(first, syscall.SIGKILL)

	checkAnswers(t, w.run("python ask.py"), prompts, strings.ToUpper)
	calls := server.readLog()
	peak := peakUse(calls, countedWindow, func(c modelCall) int { return c.input + c.maxOutput })
	t.Logf("%d calls were paid for %d answers, with at most %d tokens in %v", len(calls), promptCount-1, peak, countedWindow)
	if peak > tokensPerMinute || len(calls) > promptCount+callsInFlight/2 {
		t.Error("want the limit kept, and nearly no call twice")
	}

	writeAskScript(w, strings.Replace(script, "message.content", "message.content.lower()", 1))
	checkAnswers(t, w.run("python ask.py"), prompts, strings.ToLower)
	if more := len(server.readLog()) - len(calls); more > 0 {
		t.Errorf("an edit of the parser has paid for %d calls", more)
	}
}

func checkAnswers(t *testing.T, output string, prompts []string, answerTo func(string) string) {
	t.Helper()
	answers := strings.Split(output, "\n")
	if len(answers) != len(prompts) {
		t.Fatalf("%d answers to %d prompts:\n%s", len(answers), len(prompts), output)
	}
	for i, prompt := range prompts {
		isRight := strings.TrimSpace(answers[i]) == answerTo(prompt)
		if prompt == badPrompt {
			isRight = strings.Contains(answers[i], "BadRequestError")
		}
		if !isRight {
			t.Errorf("%s: %s", prompt, answers[i])
		}
	}
}

// TestModelClientsAreMetered compares the limit and the bill with the server's log, for streams, photos and cached prompts.
func TestModelClientsAreMetered(t *testing.T) {
	const (
		rate   = 60
		window = 10 * time.Second
		// delay allows for a busy server, which logs some requests later than others.
		delay = time.Second
	)
	var prompts []string
	for i := range 3 * rate {
		prompts = append(prompts, fmt.Sprint("prompt ", i))
	}
	for _, client := range []string{"openai", "anthropic"} {
		t.Run(client, func(t *testing.T) {
			w, server := newModelWorkspace(t)
			w.run(fmt.Sprintf("volley limit create llm --rate %d/%v --keep-answers --price %s", rate, window, modelPrices))
			script := readFromTree(t, "test/guides/testdata/ask_in_all_forms.py")
			writeAskScript(w, script)
			ask := fmt.Sprint("python ask.py ", client, " ", len(prompts))
			checkAnswers(t, w.run(ask), prompts, strings.ToUpper)

			calls := server.readLog()
			one := func(modelCall) int { return 1 }
			t.Logf("the busiest %v have %d requests of %d", window, peakUse(calls, window, one), rate)
			isExceeded := peakUse(calls, window-delay, one) > rate || peakUse(calls, 2*window-delay, one) > 2*rate
			if isExceeded || peakUse(calls, window, one) < rate*95/100 {
				t.Error("want the limit kept, and at least 95 % of it used")
			}
			compareBills(w, calls)

			writeAskScript(w, strings.Replace(script, "text.strip()", "text.strip().lower()", 1))
			checkAnswers(t, w.run(ask), prompts, strings.ToLower)
			if paid := len(server.readLog()); paid != len(prompts) {
				t.Errorf("after an edit of the parser, %d calls were paid for %d prompts", paid, len(prompts))
			}
		})
	}
}

// compareBills wants each item of the first job's bill within 2 % of the server's.
func compareBills(w *workspace, calls []modelCall) {
	var sum modelCall
	for _, c := range calls {
		sum.input += c.input
		sum.cached += c.cached
		sum.written += c.written
		sum.output += c.output
	}
	var shown struct {
		Job struct {
			Bill struct{ Total map[string]uint64 }
		}
	}
	w.must(json.Unmarshal([]byte(w.run("volley show 1 -o json")), &shown))
	bill := shown.Job.Bill.Total
	compare := func(item string, got uint64, want int) {
		w.t.Logf("%s: %d in the bill, %d at the server", item, got, want)
		if math.Abs(float64(got)/float64(want)-1) > 0.02 {
			w.t.Errorf("%s: they differ by more than 2 %%", item)
		}
	}
	compare("requests", bill["requests"], len(calls))
	compare("input", bill["inputTokens"], sum.input)
	compare("cached", bill["cachedTokens"], sum.cached)
	compare("written to the cache", bill["cacheWriteTokens"], sum.written)
	compare("output", bill["outputTokens"], sum.output)
	compare("cost", bill["costNanos"], int(sum.cost()*1e9))
}
