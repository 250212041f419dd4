// SPDX-License-Identifier: Apache-2.0

package journal_test

import (
	"bytes"
	"testing"

	"github.com/volley-batch/volley/coordinator/journal"
)

func TestLargeRecordIsNotWrittenAgain(t *testing.T) {
	t.Parallel()
	cfg := journal.RaftConfig{Dir: t.TempDir()}
	j, _ := openLeading(t, cfg)
	large := bytes.Repeat([]byte("row "), 64<<10)
	commit(t, j, large)
	cut(t, j, "a snapshot may end in the padding")
	commit(t, j, large, []byte("follows the padding"))
	before := j.WrittenPageBytes()
	commit(t, j, []byte("small"))
	if written := j.WrittenPageBytes() - before; written >= int64(len(large)) {
		t.Errorf("a small record has cost %d bytes", written)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if _, records := openLeading(t, cfg); len(records) != 3 || !bytes.Equal(records[0].Data, large) {
		t.Errorf("%d records follow the snapshot, want the large one and two more", len(records))
	}
}
