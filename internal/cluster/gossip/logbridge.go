// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"
)

const (
	// One line of each kind, and one of each source that is refused, per minute.
	logEvery = time.Minute
	// maxLogKinds bounds the kinds and sources that are rate-limited separately.
	maxLogKinds = 256
)

// logBridge receives memberlist's log lines and passes on those that an operator can act on.
// memberlist logs an error whenever one member does not answer, which is routine.
type logBridge struct {
	log *slog.Logger
	now func() time.Time

	mu    sync.Mutex
	kinds map[string]*logKind
	swept time.Time
}

type logKind struct {
	at         time.Time
	suppressed int
}

func newLogBridge(log *slog.Logger) *logBridge {
	return &logBridge{log: log, now: time.Now, kinds: make(map[string]*logKind)}
}

// routineLogPrefixes match lines caused by any failure or restart of another
// node. Events report the same, once.
var routineLogPrefixes = []string{
	"Failed to send", "Failed fallback TCP ping", "Push/Pull with", "Got ping for unexpected node",
	"Refuting", "Failed to forward ack", "Initiating push/pull",
}

// refusalLogPatterns match lines about a sender that is not a member.
var refusalLogPatterns = []struct{ part, reason string }{
	{"unacceptable label", "it belongs to another cluster"},
	{"label header", "it does not speak gossip"},
	{"cannot decode label", "it does not speak gossip"},
	{"installed keys could decrypt", "it does not have the gossip key"},
	{"Decrypt packet failed", "it does not have the gossip key"},
	{"remote state is not encrypted", "it does not have the gossip key"},
	{"remote node state is larger than limit", "it does not speak gossip"},
}

// Write handles one line; the standard logger writes one per call.
func (b *logBridge) Write(p []byte) (int, error) {
	line := strings.TrimRight(string(p), "\n")
	level, rest := splitLevel(line)
	rest = strings.TrimPrefix(rest, "memberlist: ")
	text, from, _ := strings.Cut(rest, " from=")
	text = strings.TrimRight(text, ": ")
	attrs := []slog.Attr{slog.String("detail", text)}
	if from != "" {
		attrs = append(attrs, slog.String("from", from))
	}
	ctx := context.Background()
	for _, r := range refusalLogPatterns {
		// A line without a source is about an outgoing request.
		if from != "" && strings.Contains(text, r.part) {
			host, _, err := net.SplitHostPort(from)
			if err != nil {
				host = from
			}
			attrs = append(attrs, slog.String("reason", r.reason))
			b.warnRateLimited(ctx, "gossip refused a caller", r.reason+" "+host, r.reason, attrs)
			return len(p), nil
		}
	}
	for _, e := range routineLogPrefixes {
		if strings.HasPrefix(text, e) {
			level = slog.LevelDebug
		}
	}
	if level < slog.LevelWarn {
		b.log.LogAttrs(ctx, slog.LevelDebug, "memberlist", attrs...)
		return len(p), nil
	}
	kind := text
	if i := strings.IndexAny(kind, ":'\"(0123456789"); i > 0 {
		kind = kind[:i]
	}
	b.warnRateLimited(ctx, "memberlist", kind, "other", attrs)
	return len(p), nil
}

// warnRateLimited logs a warning, at most one per kind and logEvery. When there are too many
// kinds, new ones count as coarse, because an outsider can send from any number of
// addresses.
func (b *logBridge) warnRateLimited(ctx context.Context, msg, kind, coarse string, attrs []slog.Attr) {
	now := b.now()
	b.mu.Lock()
	k := b.kinds[kind]
	if k == nil && len(b.kinds) >= maxLogKinds && now.Sub(b.swept) >= time.Second {
		b.swept = now
		for name, old := range b.kinds {
			if now.Sub(old.at) >= logEvery {
				delete(b.kinds, name)
			}
		}
	}
	if k == nil && len(b.kinds) >= maxLogKinds {
		kind = coarse
		k = b.kinds[kind]
	}
	if k == nil {
		k = &logKind{at: now.Add(-logEvery)}
		b.kinds[kind] = k
	}
	if now.Sub(k.at) < logEvery {
		k.suppressed++
		b.mu.Unlock()
		return
	}
	suppressed := k.suppressed
	k.at, k.suppressed = now, 0
	b.mu.Unlock()
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	//nolint:sloglint // the messages are constants of the callers
	b.log.LogAttrs(ctx, slog.LevelWarn, msg, attrs...)
}

// splitLevel finds the level of a line behind its date.
func splitLevel(line string) (slog.Level, string) {
	for _, l := range []struct {
		mark  string
		level slog.Level
	}{
		{"[DEBUG] ", slog.LevelDebug},
		{"[INFO] ", slog.LevelDebug},
		{"[WARN] ", slog.LevelWarn},
		{"[ERR] ", slog.LevelWarn},
		{"[ERROR] ", slog.LevelWarn},
	} {
		if _, rest, ok := strings.Cut(line, l.mark); ok {
			return l.level, rest
		}
	}
	return slog.LevelWarn, line
}
