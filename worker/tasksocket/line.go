// SPDX-License-Identifier: Apache-2.0

package tasksocket

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"time"
)

// maxLine is the longest line that is read, in bytes. It is larger than a result may be, so that the small
// values of a line with large ones still count.
const maxLine = 1 << 20

var errLongLine = fmt.Errorf("a line is longer than %d KiB and is left out; write large values to a separate file", maxLine>>10)

// lineReader reads lines and skips those that are longer than max.
type lineReader struct {
	r    *bufio.Reader
	max  int
	line []byte // buffer for a line that does not fit into r
}

// next returns the next line, valid until the next call. With an error, the line may lack its newline.
func (l *lineReader) next() ([]byte, error) {
	part, err := l.r.ReadSlice('\n')
	if !errors.Is(err, bufio.ErrBufferFull) {
		return part, err
	}
	l.line = append(l.line[:0], part...)
	long := false
	for errors.Is(err, bufio.ErrBufferFull) {
		part, err = l.r.ReadSlice('\n')
		if long = long || len(l.line)+len(part) > l.max; !long {
			l.line = append(l.line, part...)
		}
	}
	if long {
		l.line = nil
		return nil, errLongLine
	}
	return l.line, err
}

// cutRow returns what follows the key of a line {"row": …}, without the closing brace.
func cutRow(line []byte) (row []byte, ok bool) {
	for _, token := range [...]string{"{", `"row"`, ":"} {
		if line, ok = bytes.CutPrefix(line, []byte(token)); !ok {
			return nil, false
		}
		line = bytes.TrimSpace(line)
	}
	row, ok = bytes.CutSuffix(line, []byte("}"))
	return bytes.TrimSpace(row), ok
}

// writeError answers with an error line. It gives up after a second, so that a task that does not read its
// answers can keep writing.
func writeError(conn net.Conn, err error) bool {
	line, merr := json.Marshal(map[string]string{"error": err.Error()})
	return merr == nil && writeLine(conn, append(line, '\n'))
}

func writeLine(conn net.Conn, line []byte) bool {
	if conn.SetWriteDeadline(time.Now().Add(time.Second)) != nil {
		return false
	}
	_, err := conn.Write(line)
	return err == nil
}
