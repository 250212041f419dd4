// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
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
	badPrompt     = "prompt 7"
	apiKey        = "made-up-key"
)

// chatServer answers prompts in upper case, and refuses those beyond tokensPerMinute.
type chatServer struct {
	mu       sync.Mutex
	charges  []tokenCharge
	refusals int
}

type tokenCharge struct {
	at     time.Time
	tokens int
}

func (s *chatServer) admit(tokens int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	inWindow := tokens
	for _, c := range s.charges {
		if time.Since(c.at) < countedWindow {
			inWindow += c.tokens
		}
	}
	if inWindow > tokensPerMinute {
		s.refusals++
		return false
	}
	s.charges = append(s.charges, tokenCharge{time.Now(), tokens})
	return true
}

func (s *chatServer) countCalls() (paid, refused int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.charges), s.refusals
}

func (s *chatServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request struct {
		Messages  []struct{ Content string }
		MaxTokens int `json:"max_completion_tokens"`
	}
	w.Header().Set("Content-Type", "application/json")
	refuse := func(status int, code string) {
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error": {"message": "The request was not accepted.", "code": %q}}`, code)
	}
	err := json.NewDecoder(r.Body).Decode(&request)
	if err != nil || len(request.Messages) != 1 || r.URL.Path != "/v1/chat/completions" || r.Header.Get("Authorization") != "Bearer "+apiKey {
		refuse(http.StatusNotFound, "unexpected_request")
		return
	}
	prompt := request.Messages[0].Content
	if prompt == badPrompt {
		refuse(http.StatusBadRequest, "context_length_exceeded")
		return
	}
	isAdmitted := s.admit(len(prompt)/4 + request.MaxTokens)
	if !isAdmitted {
		refuse(http.StatusTooManyRequests, "rate_limit_exceeded")
		return
	}
	fmt.Fprintf(w, `{"choices": [{"message": {"role": "assistant", "content": %q}}], "usage": {"total_tokens": %d}}`, strings.ToUpper(prompt), len(prompt)/2)
}

// checkError continues the loop at the end of the guide's script.
const checkError = `    if isinstance(answer, volley.ItemError):
        error = answer.error
        assert isinstance(error, openai.BadRequestError) and (error.status_code, error.code) == (400, "context_length_exceeded")
`

// TestAskLLM kills the script of docs/language-models.md halfway, together with its coordinator and worker.
func TestAskLLM(t *testing.T) {
	python, bin := guidetest.Python(t, "../../examples/ask-llm/requirements.txt"), t.TempDir()
	chat := &chatServer{}
	server := httptest.NewServer(chat)
	t.Cleanup(server.Close)
	source, err := filepath.Abs("../../python/src")
	w := newWorkspace(t, "ask-llm", "PATH="+bin+":"+python+":"+os.Getenv("PATH"), "PYTHONPATH="+source,
		"SERVER_URL="+server.URL+"/v1", "OPENAI_API_KEY="+apiKey, "MODEL=small")
	w.must(err)
	w.must(buildtest.Build(t.Context(), filepath.Join(bin, "volley"), "cmd/volley"))
	page, err := os.ReadFile("../../docs/language-models.md")
	w.must(err)
	file, err := os.ReadFile("../../examples/ask-llm/ask.py")
	w.must(err)
	_, script, _ := strings.Cut(string(file), "\n") // the manual leaves the licence out
	createLimit := fmt.Sprintf("volley limit create llm --rate 500/1m --dimension tokens=%d/1m", tokensPerMinute)
	if !strings.Contains(string(page), script) || !strings.Contains(string(page), createLimit) {
		t.Error("the manual has another script or limit")
	}
	var prompts []string
	for i := range promptCount {
		prompts = append(prompts, fmt.Sprint("prompt ", i))
	}
	w.must(os.WriteFile(filepath.Join(w.project, "prompts.txt"), []byte(strings.Join(prompts, "\n")), 0o644))
	w.must(os.WriteFile(filepath.Join(w.project, "ask.py"), []byte(script+checkError), 0o644))
	w.run(createLimit)

	first := w.start("python ask.py > ../first-answers")
	waittest.Until(t, "half of the answers", func() bool {
		paid, _ := chat.countCalls()
		return paid >= promptCount/2
	})
	var owner struct{ PID int }
	w.must(json.Unmarshal([]byte(w.run("cat .volley/endpoint.json")), &owner))
	if owner.PID <= 0 {
		t.Fatal("no process owns .volley")
	}
	w.must(syscall.Kill(owner.PID, syscall.SIGKILL))
	w.stop(first, syscall.SIGKILL)

	output := w.run("python ask.py")
	answers := strings.Split(output, "\n")
	if len(answers) != promptCount {
		t.Fatalf("%d answers to %d prompts:\n%s", len(answers), promptCount, output)
	}
	for i, prompt := range prompts {
		if prompt == badPrompt && !strings.Contains(answers[i], "BadRequestError") || prompt != badPrompt && answers[i] != strings.ToUpper(prompt) {
			t.Errorf("%s: %s", prompt, answers[i])
		}
	}
	paid, refused := chat.countCalls()
	t.Logf("%d calls were paid for %d answers, and %d refused", paid, promptCount-1, refused)
	if refused > 0 || paid > promptCount+callsInFlight/2 {
		t.Error("want no refusal, and nearly no call twice")
	}
	again := w.run("python ask.py")
	if total, _ := chat.countCalls(); total != paid || again != output {
		t.Errorf("a third run has paid for %d calls, and printed:\n%s", total-paid, again)
	}
}
