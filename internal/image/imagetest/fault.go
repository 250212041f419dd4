// SPDX-License-Identifier: Apache-2.0

package imagetest

import (
	"net/http"
	"path"
	"slices"
	"sync/atomic"
)

// Fault answers a request in place of the registry, which it may call.
type Fault func(w http.ResponseWriter, req *http.Request, registry http.Handler)

// For limits a fault to the requests for one digest or tag.
func (f Fault) For(digestOrTag string) Fault {
	return func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
		if path.Base(req.URL.Path) != digestOrTag {
			registry.ServeHTTP(w, req)
			return
		}
		f(w, req, registry)
	}
}

// Times limits a fault to its first n requests. Call it before For.
func (f Fault) Times(n int64) Fault {
	var count atomic.Int64
	return func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
		if count.Add(1) > n {
			registry.ServeHTTP(w, req)
			return
		}
		f(w, req, registry)
	}
}

// Status answers with an HTTP status.
func Status(code int) Fault {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(code) }
}

// Corrupt changes the content, and keeps its size.
func Corrupt() Fault {
	return func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
		registry.ServeHTTP(&filter{w, func(w http.ResponseWriter, p []byte) (int, error) {
			p = slices.Clone(p)
			p[len(p)/2] ^= 1
			return w.Write(p)
		}}, req)
	}
}

// Cut closes the connection after n bytes of an answer.
func Cut(n int) Fault {
	return interrupt(n, func(*http.Request) { panic(http.ErrAbortHandler) })
}

// Stall sends n bytes of an answer, and the rest when resume is closed.
func Stall(n int, resume <-chan struct{}) Fault {
	return interrupt(n, func(req *http.Request) {
		select {
		case <-resume:
		case <-req.Context().Done():
			panic(http.ErrAbortHandler)
		}
	})
}

// interrupt calls pause when n bytes of a longer answer are sent.
func interrupt(n int, pause func(*http.Request)) Fault {
	return func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
		left := n
		registry.ServeHTTP(&filter{w, func(w http.ResponseWriter, p []byte) (int, error) {
			at := left
			if left -= len(p); at < 0 || left >= 0 {
				return w.Write(p)
			}
			// A failure shows in the second write.
			_, _ = w.Write(p[:at])
			_ = http.NewResponseController(w).Flush()
			pause(req)
			written, err := w.Write(p[at:])
			return at + written, err
		}}, req)
	}
}

// filter passes the body of an answer through a function.
type filter struct {
	http.ResponseWriter
	write func(http.ResponseWriter, []byte) (int, error)
}

func (f *filter) Write(p []byte) (int, error) { return f.write(f.ResponseWriter, p) }

// Unwrap is for http.ResponseController.
func (f *filter) Unwrap() http.ResponseWriter { return f.ResponseWriter }
