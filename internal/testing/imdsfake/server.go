// SPDX-License-Identifier: Apache-2.0

package imdsfake

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	tokenHeader = "X-Aws-Ec2-Metadata-Token"
	ttlHeader   = "X-Aws-Ec2-Metadata-Token-Ttl-Seconds"
	metadata    = "/latest/meta-data/"
)

// Server is the handler of the service.
type Server struct {
	mu        sync.Mutex
	documents map[string]string
	tokens    map[string]time.Time // and when they expire
	issued    int
	requests  int
	status    int
	silent    bool
}

// New returns a service with no notices.
func New() *Server {
	return &Server{documents: make(map[string]string), tokens: make(map[string]time.Time)}
}

// Set changes a document, named by its path below /latest/meta-data/. Empty: there is
// none.
func (s *Server) Set(path, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.documents[path] = text
}

// Interrupt gives the notice that a Spot instance is terminated.
func (s *Server) Interrupt(at time.Time) {
	s.Set("spot/instance-action", fmt.Sprintf(`{"action": "terminate", "time": %q}`, at.UTC().Format(time.RFC3339)))
}

// Fail answers every request with this status. 0: no more.
func (s *Server) Fail(status int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = status
}

// Silence leaves requests without an answer for as long as their clients wait.
func (s *Server) Silence(on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = on
}

// ExpireTokens makes all tokens invalid, as a restart of the service does.
func (s *Server) ExpireTokens() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.tokens)
}

// Requests counts those that came, for tokens and documents.
func (s *Server) Requests() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	s.requests++
	silent, status := s.silent, s.status
	s.mu.Unlock()
	if silent {
		<-r.Context().Done()
		return
	}
	if status == 0 {
		status = s.answer(w, r)
	}
	if status != http.StatusOK {
		http.Error(w, http.StatusText(status), status)
	}
}

// answer writes a token or a document, or returns another status than 200.
func (s *Server) answer(w http.ResponseWriter, r *http.Request) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.URL.Path == "/latest/api/token" {
		ttl, err := strconv.Atoi(r.Header.Get(ttlHeader))
		if r.Method != http.MethodPut || err != nil || ttl < 1 || ttl > 21600 {
			return http.StatusBadRequest
		}
		s.issued++
		token := "token-" + strconv.Itoa(s.issued)
		s.tokens[token] = time.Now().Add(time.Duration(ttl) * time.Second)
		w.Header().Set(ttlHeader, strconv.Itoa(ttl))
		_, _ = io.WriteString(w, token)
		return http.StatusOK
	}
	if !time.Now().Before(s.tokens[r.Header.Get(tokenHeader)]) {
		return http.StatusUnauthorized
	}
	text := s.documents[strings.TrimPrefix(r.URL.Path, metadata)]
	if r.Method != http.MethodGet || text == "" {
		return http.StatusNotFound
	}
	_, _ = io.WriteString(w, text)
	return http.StatusOK
}
