// SPDX-License-Identifier: Apache-2.0

package nodeaccounts

import (
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/volley-batch/volley/internal/sys/unixaccount"
)

func TestJudgeHome(t *testing.T) {
	t.Parallel()
	for errno, want := range map[syscall.Errno]Home{
		syscall.ENOENT: {Missing: "/h does not exist"},
		syscall.ESTALE: {Missing: "/h cannot be reached (" + syscall.ESTALE.Error() + ")"},
		syscall.EACCES: {},
		errKeyExpired:  {},
	} {
		if got := judgeHome("/h", false, &fs.PathError{Op: "stat", Path: "/h/.", Err: errno}); got != want {
			t.Errorf("%v: got %+v, want %+v", errno, got, want)
		}
	}
}

func TestInspectHome(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty")
	if err := os.Mkdir(empty, 0o755); err != nil {
		t.Fatal(err)
	}
	for home, want := range map[string]bool{dir: true, empty: os.Geteuid() != 0, filepath.Join(dir, "none"): false, os.DevNull: false} {
		if got := inspectHome(&unixaccount.Account{UID: uint32(os.Geteuid()), Home: home}); got.IsPresent != want || (got.Missing == "") != want {
			t.Errorf("%s: got %+v", home, got)
		}
	}
}

func TestDeadFileServerHoldsFewLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serverAnswers := make(chan struct{})
		var looks atomic.Int64
		homes := NewHomes()
		homes.inspect = func(*unixaccount.Account) Home {
			looks.Add(1)
			<-serverAnswers
			return Home{IsPresent: true}
		}
		began := time.Now()
		for n := range 200 {
			if got := homes.Look(&unixaccount.Account{Name: strconv.Itoa(n / 2), Home: "/h"}); got.Missing != "/h does not answer" {
				t.Fatalf("got %+v", got)
			}
		}
		if looks.Load() != maxHungLooks || time.Since(began) != maxHungLooks*lookTimeout {
			t.Errorf("%d looks took %s", looks.Load(), time.Since(began))
		}
		close(serverAnswers)
		synctest.Wait()
		if got := homes.Look(&unixaccount.Account{Name: "0"}); !got.IsPresent {
			t.Errorf("afterwards: %+v", got)
		}
	})
}
