// SPDX-License-Identifier: Apache-2.0

package nemesis

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"
)

// askEnv has how many permits a task asks for at once, and where it uses them.
const askEnv = "NEMESIS_ASK"

// Late is a use of a permit that was not good any more.
type Late struct {
	// At is when it arrived, by the log of the other side.
	At time.Duration
	// Good is for how long the permit was, After how long after the answer it was used.
	Good, After time.Duration
}

func (l Late) String() string {
	return fmt.Sprintf("at %v a permit was used %v after the answer, and good for %v", l.At.Round(time.Millisecond), l.After, l.Good)
}

// runPermitTask is a task that asks its worker for permits, as fast as it gets them, and uses each
// at once.
func runPermitTask(text string) error {
	count, to, _ := strings.Cut(text, " ")
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	for range n {
		conn, err := net.Dial("udp4", to)
		if err != nil {
			return err
		}
		go func() {
			for {
				if err := acquirePermits(conn); err != nil {
					<-time.After(50 * time.Millisecond) // its worker is being restarted
				}
			}
		}()
	}
	select {}
}

// acquirePermits asks on one connection until that is lost.
func acquirePermits(to net.Conn) error {
	worker, err := net.Dial("unix", os.Getenv("VOLLEY_SOCKET"))
	if err != nil {
		return err
	}
	defer func() { _ = worker.Close() }()
	for answers := bufio.NewReader(worker); ; {
		if _, err := worker.Write([]byte("{\"acquire\": {\"limit\": \"ask\"}}\n")); err != nil {
			return err
		}
		line, err := answers.ReadBytes('\n')
		if err != nil {
			return err
		}
		answered := now()
		var a struct {
			GoodMs float64 `json:"good_ms"`
			Error  string
		}
		if err := json.Unmarshal(line, &a); err != nil {
			return err
		}
		if a.Error != "" {
			return errors.New(a.Error)
		}
		if err := usePermit(to, answered, a.GoodMs); err != nil {
			return err
		}
	}
}

// usePermit uses one that a worker has answered with, or lets it go if it is too late, as
// tasks must. If it was too late all the same by the end of that, the other side gets to know: the
// network may take as long as it likes, and a process may be held up at any place.
func usePermit(to net.Conn, answered int64, goodMs float64) error {
	good := time.Duration(goodMs * 1e6)
	if time.Duration(now()-answered) > good {
		return nil
	}
	if _, err := to.Write([]byte{0}); err != nil {
		return err
	}
	after := time.Duration(now() - answered)
	if after <= good {
		return nil
	}
	late := binary.LittleEndian.AppendUint64(nil, uint64(good))
	_, err := to.Write(binary.LittleEndian.AppendUint64(late, uint64(after)))
	return err
}
