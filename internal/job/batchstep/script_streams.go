// SPDX-License-Identifier: Apache-2.0

package batchstep

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/volley-batch/volley/internal/job/batchscript"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var jobIDInPatternRE = lazyregexp.New(`%\d*[jJA]`)

// openLogFile makes the folders of a file, and opens it. Several tasks may write to it.
func openLogFile(path string, appends bool) (*os.File, error) {
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if !appends {
		flags |= os.O_TRUNC
	}
	file, err := os.OpenFile(path, flags, 0o666)
	if !errors.Is(err, os.ErrNotExist) {
		return file, err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o777); err != nil {
		return nil, err
	}
	return os.OpenFile(path, flags, 0o666)
}

// logWriter writes to a log file and to a stream of the task. It is safe for concurrent use.
type logWriter struct {
	mu        sync.Mutex
	file      *os.File
	stream    io.Writer
	hasFailed bool
}

func (w *logWriter) Write(data []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, err := w.file.Write(data); err != nil && !w.hasFailed {
		w.hasFailed = true
		fmt.Fprintf(os.Stderr, "volley: the log file is incomplete: %v\n", err)
	}
	return w.stream.Write(data)
}

// scriptStreams are the standard input, output and error of a script. The files stay open until the step exits.
type scriptStreams struct {
	files [3]*os.File // for the script
	pipes []*outputPipe
	// messages is where its standard error goes.
	messages *logWriter
}

func openScriptStreams(t *taskSetup) (*scriptStreams, error) {
	locate := func(pattern string) string {
		if pattern == "none" {
			return os.DevNull
		}
		path := t.folders.resolve(batchscript.ExpandPattern(pattern, t.allocation.Task))
		if path == "/dev/stdout" || path == "/dev/stderr" { // these get everything anyway
			return os.DevNull
		}
		return path
	}
	scheduler := t.job.Script.GetScheduler()
	defaultOutput := batchscript.DefaultOutput(scheduler, t.allocation.Task.IsArray)
	// locateLog also takes a folder, as PBS and Grid Engine do.
	locateLog := func(pattern, defaultName string) string {
		if info, err := os.Stat(locate(pattern)); err == nil && info.IsDir() && scheduler != "" {
			return locate(filepath.Join(pattern, defaultName))
		}
		return locate(pattern)
	}
	outputPath := locateLog(cmp.Or(t.request.Output, defaultOutput), defaultOutput)
	errorPath := outputPath
	if t.request.Error != "" {
		errorPath = locateLog(t.request.Error, strings.NewReplacer(".out", ".err", ".o", ".e").Replace(defaultOutput))
	}

	s := &scriptStreams{}
	var err error
	s.files[1], err = s.addLog(outputPath, appendsToLog(t, cmp.Or(t.request.Output, defaultOutput)), os.Stdout)
	if err != nil {
		return nil, fmt.Errorf("--output: %w", err)
	}
	s.files[2] = s.files[1] // one pipe keeps the order of both
	if errorPath != outputPath || errorPath == os.DevNull {
		s.files[2], err = s.addLog(errorPath, appendsToLog(t, t.request.Error), os.Stderr)
		if err != nil {
			return nil, fmt.Errorf("--error: %w", err)
		}
	}
	s.files[0], err = os.Open(locate(cmp.Or(t.request.Input, os.DevNull)))
	if err != nil {
		return nil, fmt.Errorf("--input: %w", err)
	}
	return s, nil
}

// appendsToLog reports whether what a log has already stays. One that is named after the job's id is there before the first
// attempt only if the ids have begun anew, in another .volley, so it is not this job's to clear.
func appendsToLog(t *taskSetup, pattern string) bool {
	if t.request.OpenMode != "" {
		return t.request.OpenMode == "append"
	}
	return t.task.Attempt > 1 || jobIDInPatternRE.MatchString(pattern)
}

// addLog returns a pipe that leads to a log file and to a stream. The one that is added last gets the messages.
func (s *scriptStreams) addLog(path string, appends bool, stream io.Writer) (*os.File, error) {
	file, err := openLogFile(path, appends)
	if err != nil {
		return nil, err
	}
	s.messages = &logWriter{file: file, stream: stream}
	pipe, err := newOutputPipe(s.messages)
	if err != nil {
		return nil, err
	}
	s.pipes = append(s.pipes, pipe)
	return pipe.writeEnd, nil
}

// closeWriteEnds is called when the script has started, or could not.
func (s *scriptStreams) closeWriteEnds() {
	for _, pipe := range s.pipes {
		_ = pipe.writeEnd.Close() // nothing was written here
	}
}
