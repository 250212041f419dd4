// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"
)

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// lines is a log that tests read.
type lines struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *lines) logger(level slog.Level) *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: level}))
}

func TestBridge(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name, line string
		want       []string // parts of what is logged at the level of warnings
		debug      bool     // logged for who wants everything
	}{
		{
			"wrong key", "2026/11/20 10:00:00 [ERR] memberlist: Decrypt packet failed: no installed keys could decrypt the message from=10.0.0.9:7482\n",
			[]string{"level=WARN", `msg="gossip refused a caller"`, `reason="it does not have the gossip key"`, "from=10.0.0.9:7482"},
			false,
		},
		{
			"wrong label", "2026/11/20 10:00:00 [ERR] memberlist: discarding stream with unacceptable label \"x\": from=10.0.0.9:1\n",
			[]string{`reason="it belongs to another cluster"`},
			false,
		},
		{
			"stream without a key", "2026/11/20 10:00:00 [ERR] memberlist: failed to receive: encryption is configured but remote state is not encrypted from=10.0.0.9:1\n",
			[]string{"it does not have the gossip key"},
			false,
		},
		{"expected", "2026/11/20 10:00:00 [ERR] memberlist: Failed fallback TCP ping: timeout 1s: EOF\n", nil, true},
		{"information", "2026/11/20 10:00:00 [INFO] memberlist: Suspect a#1 has failed, no acks received\n", nil, true},
		{
			"advice", "2026/11/20 10:00:00 [WARN] memberlist: Was able to connect to a#1 over TCP but UDP probes failed, network may be misconfigured\n",
			[]string{"level=WARN", "network may be misconfigured"},
			false,
		},
		{"no level", "something else\n", []string{"level=WARN", "something else"}, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			for _, level := range []slog.Level{slog.LevelInfo, slog.LevelDebug} {
				var out lines
				b := newLogBridge(out.logger(level))
				if n, err := b.Write([]byte(tt.line)); n != len(tt.line) || err != nil {
					t.Fatalf("wrote %d, %v", n, err)
				}
				got := out.String()
				for _, w := range tt.want {
					if !strings.Contains(got, w) {
						t.Errorf("%s: logged %q, want %q", level, got, w)
					}
				}
				if len(tt.want) == 0 && (got != "") != (tt.debug && level == slog.LevelDebug) {
					t.Errorf("%s: logged %q", level, got)
				}
			}
		})
	}
}

func TestBridgeLimits(t *testing.T) {
	t.Parallel()
	var out lines
	b := newLogBridge(out.logger(slog.LevelInfo))
	now := epoch0
	b.now = func() time.Time { return now }
	refuse := func(from string) {
		fmt.Fprintf(b, "2026/11/20 10:00:00 [ERR] memberlist: Decrypt packet failed: x from=%s\n", from)
	}
	for i := range 1000 {
		refuse(fmt.Sprintf("10.0.0.9:%d", i))
	}
	if got := strings.Count(out.String(), "\n"); got != 1 {
		t.Errorf("%d lines about one caller", got)
	}
	now = now.Add(logEvery)
	refuse("10.0.0.9:7482")
	if got := out.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "suppressed=999") {
		t.Errorf("logged %q", got)
	}
	// A caller with many addresses.
	for i := range 100_000 {
		refuse(fmt.Sprintf("10.%d.%d.%d:1", i>>16, i>>8&255, i&255))
	}
	if got := strings.Count(out.String(), "\n"); got > maxLogKinds+10 {
		t.Errorf("%d lines about one flood", got)
	}
	if len(b.kinds) > maxLogKinds+len(refusalLogPatterns)+1 {
		t.Errorf("%d kinds are kept", len(b.kinds))
	}
}

func FuzzBridge(f *testing.F) {
	f.Add("2026/11/20 10:00:00 [ERR] memberlist: Decrypt packet failed: x from=[::1]:1\n")
	f.Fuzz(func(t *testing.T, line string) {
		b := newLogBridge(discard())
		if n, err := b.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("wrote %d of %d, %v", n, len(line), err)
		}
	})
}
