// SPDX-License-Identifier: Apache-2.0

package image

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/image/imagetest"
)

// setAnswerTimes makes all answers look as if they were given at that time.
func setAnswerTimes(r *Resolver, at time.Time) {
	for key, a := range r.answers {
		a.at = at
		r.answers[key] = a
	}
}

func TestResolverKeepsAnswers(t *testing.T) {
	t.Parallel()
	registry := imagetest.NewRegistry(t)
	name := registry.Push("app:1", simpleImage("linux/amd64"))
	var r Resolver
	digest := func() string {
		img, err := r.Resolve(t.Context(), name, true)
		if err != nil {
			t.Error(err)
		}
		return img.GetDigest()
	}
	first := digest()
	setAnswerTimes(&r, time.Now().Add(time.Hour))
	registry.Push("app:1", simpleImage("linux/arm64"))
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() { digest() })
	}
	callers.Wait()
	if n := registry.Gets("1"); n != 1 {
		t.Errorf("the registry was asked %d times", n)
	}

	setAnswerTimes(&r, time.Time{})
	second := digest()
	if second == first {
		t.Error("an old answer hides that the tag has moved")
	}

	setAnswerTimes(&r, time.Time{})
	registry.SetFault(imagetest.Status(http.StatusServiceUnavailable))
	if got := digest(); got != second {
		t.Errorf("while the registry is down the image is %q, want the last one", got)
	}

	for i := range 2 * maxAnswers {
		r.cacheAnswer(strconv.Itoa(i), registryAnswer{at: time.Now()})
	}
	if len(r.answers) != maxAnswers {
		t.Errorf("%d answers are kept", len(r.answers))
	}
}

func TestResolverCallsOnlyPublicAddresses(t *testing.T) {
	withoutLogins(t)
	t.Setenv(PrivateVariable, "")
	registry := imagetest.NewRegistry(t)
	name := registry.Push("app:1", simpleImage("linux/amd64"))
	host, _, _ := strings.Cut(name, "/")
	var r Resolver
	// An operator's answer is not for others.
	if _, err := r.Resolve(t.Context(), name, true); err != nil {
		t.Fatal(err)
	}
	for _, spelled := range []string{name, "localhost" + name[strings.Index(name, ":"):]} {
		if _, err := r.Resolve(t.Context(), spelled, false); err == nil || !strings.Contains(err.Error(), PrivateVariable) || errors.Is(err, ErrUnreachable) {
			t.Errorf("%s: got %v, want a refusal with its remedy", spelled, err)
		}
	}
	if n := registry.Gets("1"); n != 1 {
		t.Errorf("the registry was asked %d times, want only the operator's", n)
	}
	t.Setenv(PrivateVariable, "other.invalid, "+host)
	if _, err := r.Resolve(t.Context(), name, false); err != nil {
		t.Errorf("a listed registry: %v", err)
	}

	// Nothing is dialled for these.
	for addr, want := range map[string]bool{
		"203.0.113.7": true, "2001:db8::1": true, "10.1.2.3": false, "192.168.0.1": false, "::ffff:10.1.2.3": false, "100.100.0.1": false,
		"169.254.1.1": false, "fe80::1": false, "fd00::1": false, "::1": false, "0.0.0.0": false,
	} {
		if got := isPublic(netip.MustParseAddr(addr)); got != want {
			t.Errorf("isPublic(%s) = %v", addr, got)
		}
	}
}

func TestResolverReadsNoFiles(t *testing.T) {
	t.Parallel()
	dir := imagetest.WriteDir(t, t.TempDir(), imagetest.OCILayout(imagetest.Tag("1", simpleImage("linux/amd64")))...)
	for _, name := range []string{dir, "./rootfs", "app.tar", "~/app.tar:1"} {
		if _, err := new(Resolver).Resolve(t.Context(), name, true); err == nil || !strings.Contains(err.Error(), "volley image load") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestResolverGivesUp(t *testing.T) {
	withoutLogins(t)
	synctest.Test(t, func(t *testing.T) {
		var r Resolver
		r.setUp.Do(func() {
			r.slots = make(chan struct{}, 1)
			r.public = roundTripper(func(req *http.Request) (*http.Response, error) {
				<-req.Context().Done()
				return nil, context.Cause(req.Context())
			})
		})
		began := time.Now()
		var callers sync.WaitGroup
		for _, name := range []string{"registry.invalid/a", "registry.invalid/a", "registry.invalid/b"} {
			callers.Go(func() {
				if _, err := r.Resolve(t.Context(), name, false); !errors.Is(err, ErrUnreachable) || time.Since(began) != resolveTimeout {
					t.Errorf("%s: %v after %v", name, err, time.Since(began))
				}
			})
		}
		callers.Wait()
	})
}

func TestPullFailure(t *testing.T) {
	withoutLogins(t)
	registry := imagetest.NewRegistry(t)
	name := registry.Push("app:1", simpleImage("linux/amd64"))
	_, err := new(Resolver).Resolve(t.Context(), name+"0", true)
	if got := PullFailure(err); !strings.HasPrefix(got, "CannotPullContainerError: ") || strings.Contains(got, "unauthorized") {
		t.Errorf("a missing tag: %s", got)
	}
	registry.RequireLogin("user", "password")
	_, err = new(Resolver).Resolve(t.Context(), name, true)
	if got := PullFailure(err); !strings.HasPrefix(got, "CannotPullContainerError: unauthorized: ") {
		t.Errorf("without a login: %s", got)
	}
}
