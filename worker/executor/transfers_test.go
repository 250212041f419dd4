// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/volley-batch/volley/worker/internal/outputfiles"
)

func TestTaskWaitsWhileAnOutputIsNotStored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var task Task
		want := func(detail string) {
			t.Helper()
			if got := task.CurrentWait(nil).GetDetail(); got != detail {
				t.Errorf("it waits with %q, want %q", got, detail)
			}
		}
		put := func(ctx context.Context, name string, answer func(io.Reader) error) {
			watched := task.uploads.watchPut(func(_ context.Context, files []outputfiles.File) error { return answer(files[0].Content) })
			_ = watched(ctx, []outputfiles.File{{Name: name, Content: strings.NewReader("x")}})
		}
		refuse := func(io.Reader) error { return status.Error(codes.Unavailable, "over quota") }
		put(t.Context(), "a", func(r io.Reader) error {
			time.Sleep(stalledAfter)
			want("the coordinator or its store has not answered")
			_, _ = io.ReadAll(r)
			want("")
			return refuse(r)
		})
		put(t.Context(), "b", func(io.Reader) error { return nil })
		put(t.Context(), "a", func(io.Reader) error { want("over quota"); return nil })
		want("")

		ctx, giveUp := context.WithCancel(t.Context())
		put(ctx, "c", refuse)
		giveUp()
		want("")
	})
}
