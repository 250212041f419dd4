// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// playedProgram is the test in the role of a warm program, whose process only sleeps.
type playedProgram struct {
	t     *testing.T
	conn  net.Conn
	lines *bufio.Reader
}

// playProgram connects in place of the nth process that has written its socket to the file "sockets".
func (x *site) playProgram(t *testing.T, nth int) *playedProgram {
	t.Helper()
	var paths []string
	poll(t, "the start of the program", func() bool {
		text, _ := os.ReadFile(filepath.Join(x.dir, "sockets"))
		paths = strings.Fields(string(text))
		return len(paths) == nth
	})
	conn, err := net.Dial("unix", paths[nth-1])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return &playedProgram{t, conn, bufio.NewReader(conn)}
}

// take asks for a record, and returns its id.
func (p *playedProgram) take(want string) uint64 {
	p.t.Helper()
	fmt.Fprintln(p.conn, `{"next": 1}`)
	line, err := p.lines.ReadString('\n')
	var batch struct{ First uint64 }
	if err != nil || json.Unmarshal([]byte(line), &batch) != nil || !strings.Contains(line, `"`+want+`"`) {
		p.t.Fatalf("got %q, %v; want record %s", line, err, want)
	}
	return batch.First
}

func (p *playedProgram) answer(id uint64) { fmt.Fprintf(p.conn, `{"done": [[%d, {}]]}`+"\n", id) }

func TestTasksOfOneProcessEndInAnyOrder(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 2)
	spec := x.mapInShards(1, `echo "$VOLLEY_SOCKET" >> `+x.dir+`/sockets; while [ ! -e `+x.dir+`/end ]; do sleep 0.05; done`, "a", "b", "c", "d", "e")
	spec.GetSpace().GetMap().Serve = true
	const lease = 1
	x.s.send(&volleyv1.ConnectResponse{
		Jobs:   []*volleyv1.WorkerJob{jobOf(1, 5, spec)},
		Grants: []*volleyv1.Grant{{LeaseId: lease, Job: 1, Attempt: 1, Parallel: 1, Runs: []uint64{0, 5}}},
	})
	wantEnd := func(index uint64, want volleyv1.Outcome) {
		t.Helper()
		for {
			if r, ok := x.led.results[lease][index]; ok {
				if r.outcome != want {
					t.Fatalf("task %d: %+v", index, r)
				}
				return
			}
			x.led.add(x.s.await("a report", func(m *volleyv1.ConnectRequest) bool { return m.GetReport() != nil }).GetReport())
		}
	}
	const succeeded = volleyv1.Outcome_OUTCOME_UNSPECIFIED
	p := x.playProgram(t, 1)
	a := p.take("a")
	p.answer(p.take("b"))
	wantEnd(1, succeeded)
	p.take("c")
	p.answer(a) // the slot stays in use without its first task
	wantEnd(0, succeeded)
	p.take("d")

	x.s.send(&volleyv1.ConnectResponse{Revokes: []*volleyv1.Revoke{{LeaseId: lease, Runs: []uint64{3, 1}, Kill: true}}})
	wantEnd(3, volleyv1.Outcome_OUTCOME_KILLED)
	p = x.playProgram(t, 2)
	p.answer(p.take("c"))
	p.answer(p.take("e"))
	wantEnd(2, succeeded)
	wantEnd(4, succeeded)
	touchFile(t, filepath.Join(x.dir, "end"))

	sc := x.r.agent.sched
	sc.mu.Lock()
	defer sc.mu.Unlock()
	if sc.busy != 0 || len(sc.slots) != 1 || len(sc.starved) != 0 || sc.free != sc.total {
		t.Errorf("%d of %d slots are busy, %d starve, and %v of %v is free", sc.busy, len(sc.slots), len(sc.starved), sc.free, sc.total)
	}
}
