// SPDX-License-Identifier: Apache-2.0

package tasksocket

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestSocketDirectoryTooLong(t *testing.T) {
	t.Parallel()
	long := filepath.Join(t.TempDir(), strings.Repeat("d", 100))
	if _, err := OpenDir(long, ""); err == nil || !strings.Contains(err.Error(), "too long") {
		t.Errorf("a wanted directory with a long path: %v", err)
	}
	d, err := OpenDir("", long)
	if err != nil {
		t.Fatal(err)
	}
	s, err := d.Listen()
	if err != nil {
		t.Fatal(err)
	}
	// Nobody runs: who connects is sent away.
	c, err := net.Dial("unix", s.Path)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the socket of an idle slot: %v, want its end", err)
	}
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	s.Close(false)
	if err := d.Close(); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(d.Path); !os.IsNotExist(err) {
		t.Errorf("the temporary directory stays: %v", err)
	}
}
