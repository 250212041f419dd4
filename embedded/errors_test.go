// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"fmt"
	"syscall"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/text/why"
)

func TestReason(t *testing.T) {
	t.Parallel()
	in := open(t, Config{Dir: shortDir(t)})
	missing := &client.Error{Kind: client.NotFound, Msg: "there is no job"}
	if got := in.RootCause(missing); !errors.Is(got, missing) || got.Error() != missing.Error() {
		t.Errorf("another error became %v", got)
	}
	if got := in.RootCause(nil); got != nil {
		t.Errorf("no error became %v", got)
	}
	in.fail("the coordinator has stopped", syscall.ENOSPC)
	in.fail("the worker has stopped", errors.New("nobody to report to"))
	stopping := &client.Error{Kind: client.Unreachable, Msg: "the coordinator is stopping"}
	for range 2 { // it is not used up
		got := in.RootCause(stopping)
		if e, ok := errors.AsType[*Error](got); !ok || !errors.Is(e, syscall.ENOSPC) {
			t.Fatalf("reason %v", got)
		}
		if want := "the coordinator has stopped: no space left on device"; got.Error() != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	if err := <-in.Err(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Err gave %v", err)
	}
}

func TestLogInUnreadableStoreIsNotAbsent(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]bool{"its node is away": true, "its node is away, and " + why.StoreUnreadable + "no credentials": false} {
		if got := isLogAbsent(&client.Error{Kind: client.Refused, Msg: message}); got != want {
			t.Errorf("%s: got %t, want %t", message, got, want)
		}
	}
}

// TestWorkerThatMeetsTheNextOwnerTriesAgain: the owner may change between a guest's first call and that of its worker.
func TestWorkerThatMeetsTheNextOwnerTriesAgain(t *testing.T) {
	t.Parallel()
	for code, want := range map[codes.Code]bool{codes.Unauthenticated: true, codes.FailedPrecondition: false} {
		if err := fmt.Errorf("worker: connect: %w", status.Error(code, "refused")); isTransient(err) != want {
			t.Errorf("%v: transient is not %t", err, want)
		}
	}
}
