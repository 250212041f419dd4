// SPDX-License-Identifier: Apache-2.0

package load

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/volley-batch/volley/coordinator"
)

// serveConfig is the configuration of a coordinator's process, one line on its standard input. It contains
// the token, so it cannot be an argument, which all users could read.
type serveConfig struct {
	Dir   string `json:"dir"`
	Token string `json:"token"`
}

// Serve runs the coordinator for Config.Separate. It reads its configuration from in, listens on a free
// loopback port, and writes the address as one line. It returns when ctx ends or in is closed, which
// happens however the parent process ends.
func Serve(ctx context.Context, in io.Reader, out io.Writer, version string, log *slog.Logger) (err error) {
	r := bufio.NewReader(in)
	line, err := r.ReadBytes('\n')
	if err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	var o serveConfig
	if err := json.Unmarshal(line, &o); err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	s, err := coordinator.Open(ctx, coordinator.Config{
		DataDir: o.Dir, Listen: "127.0.0.1:0", Token: o.Token, Version: version, Logger: log,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if _, err := fmt.Fprintln(out, s.Addr()); err != nil {
		return fmt.Errorf("write the address: %w", err)
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		_, _ = io.Copy(io.Discard, r)
	}()
	select {
	case <-gone:
		return nil
	case <-ctx.Done():
		return nil
	case err := <-s.Err():
		return err
	}
}
