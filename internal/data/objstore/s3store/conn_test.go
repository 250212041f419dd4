// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// TestConn: who sends for long while it waits for an answer is not cut off, and who waits
// in vain is.
func TestConn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		c := stallConn{ours, time.Minute}
		defer c.Close()
		begin := time.Now()
		answer := make(chan error)
		go func() {
			_, err := c.Read(make([]byte, 1))
			answer <- err
		}()
		for range 10 {
			time.Sleep(50 * time.Second)
			go func() { _, _ = theirs.Read(make([]byte, 1)) }()
			if _, err := c.Write([]byte{1}); err != nil {
				t.Errorf("write after %v: %v", time.Since(begin), err)
			}
		}
		if err := <-answer; !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != 500*time.Second+time.Minute {
			t.Errorf("the answer after %v: %v", time.Since(begin), err)
		}
	})
}
