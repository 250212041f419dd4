// SPDX-License-Identifier: Apache-2.0

package survive

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/volley-batch/volley/internal/sys/clock"
)

// trainEnv makes a training of this program: "FILE STEPS PAUSE", the file being that of its
// notes and the pause that of each step.
const trainEnv = "SURVIVE_TRAIN"

// enough and the number of a job are the name of a file by which its tasks end early.
const enough = "enough."

// Who says nothing rests now and then, long enough for a checkpoint.
const (
	restSteps = 25
	restTime  = 1400 * time.Millisecond
)

// training is a task. Those of an even index write over their files, say when these belong
// together, and cannot be understood in between. The others never say anything, and have a
// whole state at any moment. Half of each kind stop at SIGTERM when their step is done, and
// half are ended by it wherever they are.
type training struct {
	n       note
	file    *os.File
	dir     string
	enough  string       // a file: it ends when that is there
	last    clock.Moment // time of its last checkpoint, if it says when
	steps   uint64
	pause   time.Duration
	leaving atomic.Bool
}

func train(config string) error {
	t := &training{n: note{job: os.Getenv("VOLLEY_JOB_ID"), node: os.Getenv("VOLLEY_NODE")}, dir: os.Getenv("VOLLEY_CHECKPOINT_DIR")}
	var path, pause string
	if _, err := fmt.Sscan(config, &path, &t.steps, &pause); err != nil {
		return fmt.Errorf("%s=%q: %w", trainEnv, config, err)
	}
	t.enough = path + "/" + enough + t.n.job
	var errs [4]error
	t.pause, errs[0] = time.ParseDuration(pause)
	t.n.index, errs[1] = strconv.ParseUint(os.Getenv("VOLLEY_INDEX"), 10, 64)
	t.n.lease, errs[2] = strconv.ParseUint(os.Getenv("VOLLEY_LEASE"), 10, 64)
	t.file, errs[3] = os.OpenFile(path+"/"+t.n.node, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	return t.run()
}

func (t *training) note(what string, step, number uint64) {
	n := t.n
	n.what, n.at, n.step, n.number = what, clock.Now(), step, number
	if _, err := t.file.WriteString(n.line()); err != nil {
		panic(err) // without notes it proves nothing
	}
}

func (t *training) run() error {
	step, err := readState(t.dir, t.n.index)
	if err != nil {
		t.note(torn, 0, 0)
		return err
	}
	t.note(began, step, 0)
	t.heed()
	if t.n.index%2 == 0 && step == 0 {
		// Nothing: whoever is killed before the first state is whole leaves that.
		for !t.save(0) {
			if err := clock.Sleep(context.Background(), t.pause); err != nil {
				return err
			}
		}
	}
	for step < t.steps {
		if _, err := os.Stat(t.enough); err == nil {
			break
		}
		pause := t.pause
		if t.n.index%2 == 1 && step%restSteps == restSteps-1 {
			pause = restTime
		}
		if err := clock.Sleep(context.Background(), pause); err != nil {
			return err
		}
		step++
		s := state{t.n.index, step}
		if t.n.index%2 == 1 {
			err = s.swap(t.dir)
		} else {
			err = s.write(t.dir)
		}
		if err != nil {
			return err
		}
		t.note(stepped, step, 0)
		if t.leaving.Load() {
			return errors.New("stopped after a step")
		}
		if t.n.index%2 == 0 && clock.Since(t.last) > interval/2 {
			t.save(step)
		}
	}
	t.note(ended, step, 0)
	return nil
}

// heed notes when the task is to end, and ends it at once or after its step.
func (t *training) heed() {
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	go func() {
		<-stop
		t.note(told, 0, 0)
		if t.leaving.Store(true); t.n.index%4 < 2 {
			return
		}
		signal.Reset(syscall.SIGTERM)
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
	}()
}

// save asks for a checkpoint, and reports whether there is one. If not the training goes on,
// as a user's would.
func (t *training) save(step uint64) bool {
	number, err := commit(step)
	t.last = clock.Now()
	if err != nil {
		fmt.Fprintln(os.Stderr, "step", step, err)
		t.note(refused, step, 0)
		return false
	}
	t.note(saved, step, number)
	return true
}

func commit(step uint64) (uint64, error) {
	conn, err := net.Dial("unix", os.Getenv("VOLLEY_SOCKET"))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, `{"checkpoint": {"step": %d}}`+"\n", step); err != nil {
		return 0, err
	}
	line, err := bufio.NewReader(conn).ReadBytes('\n')
	if err != nil {
		return 0, err
	}
	var answer struct {
		Checkpoint uint64
		Error      string
	}
	if err := json.Unmarshal(line, &answer); err != nil {
		return 0, err
	}
	if answer.Error != "" {
		return 0, errors.New(answer.Error)
	}
	return answer.Checkpoint, nil
}
