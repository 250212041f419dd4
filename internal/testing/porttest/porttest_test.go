// SPDX-License-Identifier: Apache-2.0

package porttest

import (
	"context"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
)

const asOther = "PORTTEST_OTHER"

func TestMain(m *testing.M) {
	if os.Getenv(asOther) != "" {
		other()
		return
	}
	os.Exit(m.Run())
}

// other is the other process of TestApart.
func other() {
	var all []string
	for range 3 * blockSize {
		port, err := allocatePort()
		if err != nil {
			os.Exit(1)
		}
		all = append(all, addr(port))
	}
	if _, err := os.Stdout.WriteString(strings.Join(all, " ") + "\n"); err != nil {
		os.Exit(1)
	}
	_, _ = os.Stdin.Read(make([]byte, 1)) // until the other one has its own
}

// TestApart has two processes take more ports than a block has, some of them while
// nobody listens: none is given out twice.
func TestApart(t *testing.T) {
	const n = 3 * blockSize
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), asOther+"=1")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 1<<20)
	k := 0
	for !strings.HasSuffix(string(b[:k]), "\n") { // it has them while this process takes its own
		m, err := out.Read(b[k:])
		if err != nil {
			t.Fatal(err)
		}
		k += m
	}
	seen := strings.Fields(string(b[:k]))
	if len(seen) != n {
		t.Fatalf("the other process has %d ports, want %d", len(seen), n)
	}
	for range n {
		a := Addr(t)
		if slices.Contains(seen, a) {
			t.Fatalf("%s was given out twice", a)
		}
		seen = append(seen, a)
	}
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}
}

// TestComesBackLate: a port that a test has given back is given out again after all
// others that were free then, and not where somebody listens on it.
func TestComesBackLate(t *testing.T) {
	var a string
	var l net.Listener
	t.Run("first", func(t *testing.T) {
		a = Addr(t)
		var err error
		if l, err = net.Listen("tcp", a); err != nil { // and does not end with the test
			t.Fatal(err)
		}
	})
	defer l.Close()
	for range spare {
		if b := Addr(t); b == a {
			t.Fatalf("%s is given out at once", a)
		}
	}
	for range 5 * blockSize {
		if b := Addr(t); b == a {
			t.Fatalf("%s is given out while somebody listens there", a)
		}
	}
	if got := Listen(t); got.Close() != nil {
		t.Error("it is no listener")
	}
}

// TestListensWhileOthersFork: a child has copies of all sockets between its fork and its exec.
func TestListensWhileOthersFork(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	var forks sync.WaitGroup
	defer forks.Wait()
	defer stop()
	for range 4 {
		forks.Go(func() {
			for ctx.Err() == nil {
				_ = exec.CommandContext(ctx, "true").Run() // only its start matters
			}
		})
	}
	for range 10 * blockSize {
		if err := Listen(t).Close(); err != nil {
			t.Fatal(err)
		}
	}
}
