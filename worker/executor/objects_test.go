// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/data/objstore"
)

func TestFetchRemedy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		cause       error
		asSubmitter bool
		want        string
	}{
		{syscall.ENOSPC, false, "the disk of node w2 is full"},
		{objstore.ErrDenied, false, "The worker on node w2 has used its own"},
		{objstore.ErrNoBucket, false, "The worker on node w2 has used its own"},
		{objstore.ErrDenied, true, "gets new credentials from the same AWS profile"},
	} {
		if err := addFetchRemedy(fmt.Errorf("read: %w", c.cause), "w2", c.asSubmitter); !errors.Is(err, c.cause) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
	if err := addFetchRemedy(nil, "w2", true); err != nil {
		t.Error(err)
	}
}
