// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
)

// state is the checkpoint of a training run. A resumed run ends with bit-identical weights.
type state struct {
	Results              results // of the last epoch
	Random               []byte
	Lower, Upper         []float64
	LowerStep, UpperStep []float64
}

// save writes the state to a temporary file and renames it, so that a checkpoint is never partial.
func (n *network) save(file string, random *rand.PCG, r results) error {
	seed, err := random.MarshalBinary()
	if err != nil {
		return err
	}
	out, err := os.Create(file + ".tmp")
	if err != nil {
		return err
	}
	err = gob.NewEncoder(out).Encode(state{r, seed, n.lower, n.upper, n.lowerStep, n.upperStep})
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	return os.Rename(file+".tmp", file)
}

// resume restores the state that save wrote, if there is one.
func (n *network) resume(file string, random *rand.PCG) (results, error) {
	in, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return results{}, nil
	}
	if err != nil {
		return results{}, err
	}
	defer in.Close()
	var s state
	if err := gob.NewDecoder(in).Decode(&s); err != nil {
		return results{}, fmt.Errorf("%s: %w", file, err)
	}
	if len(s.Lower) != len(n.lower) || len(s.Upper) != len(n.upper) {
		return results{}, fmt.Errorf("%s is of a network of another size", file)
	}
	n.lower, n.upper, n.lowerStep, n.upperStep = s.Lower, s.Upper, s.LowerStep, s.UpperStep
	return s.Results, random.UnmarshalBinary(s.Random)
}
