// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"
)

// state is what a rank saves.
type state struct {
	Step, First int
	Cells       []float64
}

// saveCheckpoint writes the piece into this rank's directory, and commits a checkpoint of all ranks for this
// step. It returns once that is stored.
func saveCheckpoint(p *piece, step int) error {
	dir := os.Getenv("VOLLEY_CHECKPOINT_DIR")
	if dir == "" {
		return nil // the job has no checkpoints
	}
	out, err := os.Create(filepath.Join(dir, "piece"))
	if err != nil {
		return err
	}
	err = gob.NewEncoder(out).Encode(state{step, p.first, p.cells})
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	return commit(step)
}

// commit does what `volley checkpoint commit --step N` does. It retries while the worker is being
// restarted, because the other ranks wait for this one.
func commit(step int) error {
	answer, err := callWorker(fmt.Sprintf("{\"checkpoint\": {\"step\": %d}}\n", step))
	for try := 0; err != nil && try < 60; try++ {
		time.Sleep(time.Second)
		answer, err = callWorker(fmt.Sprintf("{\"checkpoint\": {\"step\": %d}}\n", step))
	}
	var a struct{ Error string }
	if err == nil {
		err = json.Unmarshal(answer, &a)
	}
	if err != nil || a.Error != "" {
		return errors.Join(err, errors.New("checkpoint: "+a.Error))
	}
	return nil
}

func callWorker(line string) ([]byte, error) {
	c, err := net.Dial("unix", os.Getenv("VOLLEY_SOCKET"))
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()
	if _, err := c.Write([]byte(line)); err != nil {
		return nil, err
	}
	return bufio.NewReader(c).ReadBytes('\n')
}

// loadCheckpoint reassembles the rod from the pieces that the previous attempt's ranks saved, however many there
// were. Without a checkpoint the rod starts cold.
func loadCheckpoint(cells int) (step int, rod []float64, err error) {
	rod = make([]float64, cells)
	pieces, err := filepath.Glob(filepath.Join(os.Getenv("VOLLEY_CHECKPOINT_RANKS"), "*", "piece"))
	if err != nil || os.Getenv("VOLLEY_CHECKPOINT_RANKS") == "" || len(pieces) == 0 {
		return 0, rod, err
	}
	have := 0
	for _, name := range pieces {
		in, err := os.Open(name)
		if err != nil {
			return 0, nil, err
		}
		var s state
		err = gob.NewDecoder(in).Decode(&s)
		if err = errors.Join(err, in.Close()); err != nil {
			return 0, nil, fmt.Errorf("%s: %w", name, err)
		}
		if have > 0 && s.Step != step || s.First < 0 || s.First+len(s.Cells) > cells {
			return 0, nil, fmt.Errorf("%s is of step %d, cells %d to %d, and does not fit to the others", name, s.Step, s.First, s.First+len(s.Cells)-1)
		}
		step, have = s.Step, have+copy(rod[s.First:], s.Cells)
	}
	if have != cells {
		return 0, nil, fmt.Errorf("%d of %d cells were saved", have, cells)
	}
	return step, rod, nil
}
