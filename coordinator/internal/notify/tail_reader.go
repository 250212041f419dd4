// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"context"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/secret"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	stdout = volleyv1.LogStream_LOG_STREAM_STDOUT
	stderr = volleyv1.LogStream_LOG_STREAM_STDERR
)

var terminalCodeRE = lazyregexp.New(`\x1b\[[0-9;?]*[A-Za-z]`)

// tailReader reads the end of what tasks have printed, without colours and secrets.
type tailReader struct {
	cfg  *Config
	mask secret.Mask
}

func (t *tailReader) readMaskedTail(ctx context.Context, task string, stream volleyv1.LogStream) string {
	return t.mask.Replace(terminalCodeRE.ReplaceAllString(string(t.cfg.ReadTail(ctx, task, stream)), ""))
}

// readLastLine prefers the standard error of a task that has failed, and the standard output of another.
func (t *tailReader) readLastLine(ctx context.Context, task string, succeeded bool) string {
	streams := []volleyv1.LogStream{stderr, stdout}
	if succeeded {
		slices.Reverse(streams)
	}
	for _, stream := range streams {
		if tail := strings.TrimSpace(t.readMaskedTail(ctx, task, stream)); tail != "" {
			return cleanLine(tail[strings.LastIndexAny(tail, "\r\n")+1:])
		}
	}
	return ""
}
