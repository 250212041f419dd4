// SPDX-License-Identifier: Apache-2.0

package imdsfake

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func ask(s *Server, method, path string, header ...string) (int, string) {
	r := httptest.NewRequest(method, path, http.NoBody)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// TestTokens holds the fake to what the service is documented to do.
func TestTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := New()
		s.Set("instance-id", "i-1")
		const document, token = "/latest/meta-data/instance-id", "/latest/api/token"
		if code, _ := ask(s, http.MethodGet, document); code != http.StatusUnauthorized {
			t.Errorf("without a token: status %d, want 401", code)
		}
		if code, _ := ask(s, http.MethodPut, token); code != http.StatusBadRequest {
			t.Errorf("token without a lifetime: status %d, want 400", code)
		}
		code, value := ask(s, http.MethodPut, token, ttlHeader, "10")
		if code != http.StatusOK {
			t.Fatalf("token: status %d", code)
		}
		if code, text := ask(s, http.MethodGet, document, tokenHeader, value); code != http.StatusOK || text != "i-1" {
			t.Errorf("with a token: status %d, %q", code, text)
		}
		if code, _ := ask(s, http.MethodGet, document+"s", tokenHeader, value); code != http.StatusNotFound {
			t.Errorf("unknown document: status %d, want 404", code)
		}
		time.Sleep(10 * time.Second)
		if code, _ := ask(s, http.MethodGet, document, tokenHeader, value); code != http.StatusUnauthorized {
			t.Errorf("with an old token: status %d, want 401", code)
		}
	})
}
