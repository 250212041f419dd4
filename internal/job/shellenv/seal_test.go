// SPDX-License-Identifier: Apache-2.0

package shellenv

import (
	"slices"
	"sync"
	"testing"
)

func TestOnlyTheSameFolderOpens(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	passed := []string{"LR=0.1", "EMPTY=", "ODD=a\n\xff", "SSH_AUTH_SOCK=/agent"}
	shell := append([]string{"PWD=/", "RANK=3", "CUDA_VISIBLE_DEVICES=1", "VOLLEY_TOKEN=t", "TMPDIR=/t", "SLURM_JOB_ID=7", "OMP_NUM_THREADS=64"}, passed...)
	sealed := make([]string, 4)
	var terminals sync.WaitGroup
	for i := range sealed {
		terminals.Go(func() { sealed[i], _ = Seal(t.Context(), dir, shell) }) // each tries to make the key
	}
	terminals.Wait()
	for _, value := range sealed {
		if got, err := Open(dir, value); err != nil || !slices.Equal(got, passed) {
			t.Errorf("got %q, %v; want %q", got, err, passed)
		}
	}
	other := t.TempDir()
	if _, err := Seal(t.Context(), other, shell); err != nil {
		t.Fatal(err)
	}
	for _, elsewhere := range []string{other, t.TempDir()} {
		if got, err := Open(elsewhere, sealed[0]); err == nil {
			t.Errorf("another folder has opened %q", got)
		}
	}
}
