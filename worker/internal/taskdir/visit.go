// SPDX-License-Identifier: Apache-2.0

package taskdir

import (
	"archive/tar"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/job/visit"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/terminal"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Visit answers an encoded request on the standard streams, and returns the exit status.
func Visit(request string) (status int, _ error) {
	r, err := visit.Decode(request)
	switch {
	case err != nil:
		return 0, err
	case r.StripsProject:
		stripProject(filepath.Join(r.DataDir, workName))
		return 0, nil
	case r.Port != 0:
		return 0, relayPort(r.Port)
	case r.Files != nil:
		return 0, sendFiles(os.Stdout, r)
	}
	return runShell(r)
}

func warnUser(list ...*volleyv1.Finding) {
	new(terminal.Printer).Print(os.Stderr, render.Style{}, list...)
}

// pollUntil reports whether isDone became true in time.
func pollUntil(timeout time.Duration, isDone func() bool) bool {
	for end := time.Now().Add(timeout); !isDone(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

func hasDataDir(r visit.Request) bool {
	link, _ := os.Readlink(filepath.Join(r.DataDir, keptLink))
	return link == r.KeptDir && isOwnDir(r.DataDir)
}

// awaitKeeping waits for a worker on another node that still copies files, and tells of those that are missing.
func awaitKeeping(r visit.Request) {
	if r.KeptDir == "" || hasDataDir(r) {
		return
	}
	done := summary{Loss: "their worker still copies them, or was killed and has left them in " + r.DataDir + " on its node"}
	if pollUntil(15*time.Second, func() bool { _, err := os.Stat(filepath.Join(r.KeptDir, pendingName)); return err != nil }) {
		done.Loss = ""
		_ = readJSON(filepath.Join(r.KeptDir, summaryName), &done) // none: nothing was left
	}
	if done.Loss != "" {
		warnUser(finding.TaskDirectoryIncomplete.New(r.KeptDir, "files of tasks may be missing: "+done.Loss))
	}
}

// findWorkRoot returns the root of the working directories that has an attempt now; empty: there is none.
func findWorkRoot(r visit.Request, a visit.Attempt) string {
	live, kept := filepath.Join(r.DataDir, workName), filepath.Join(r.KeptDir, workName)
	switch {
	case isOwnDir(r.KeptDir) && (!hasDataDir(r) || findDir(kept, a) != ""):
		return kept
	case hasDataDir(r):
		return live
	}
	return ""
}

func sendFiles(out io.Writer, r visit.Request) error {
	awaitKeeping(r)
	fmt.Fprint(out, visit.DataFollows)
	w, sent := tar.NewWriter(out), map[string]bool{} // the tasks of a warm program share a directory
	for i, a := range r.Attempts {
		work := findWorkRoot(r, a)
		dir := findDir(work, a)
		if work == "" || dir == "" || sent[dir] {
			continue
		}
		sent[dir] = true
		top, err := os.OpenRoot(dir)
		if err == nil {
			err = ArchiveFiles(w, i, top, r.Files)
			_ = top.Close()
		}
		if err != nil {
			return err
		}
	}
	return w.Close()
}

func relayPort(port int) error {
	conn, err := net.Dial("tcp", "localhost:"+strconv.Itoa(port))
	if err != nil {
		return fmt.Errorf("nothing answers on port %d of the task's node: %w", port, err)
	}
	fmt.Fprint(os.Stdout, visit.DataFollows)
	go func() {
		_, _ = io.Copy(conn, os.Stdin)
		_ = conn.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(os.Stdout, conn) // either side may hang up
	return conn.Close()
}
