// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"
)

// inFlight is the number of concurrent requests per task. A few suffice to use the whole rate, as long
// as one is always waiting.
const inFlight = 4

// fetch asks for all that is in the file, and prints the answers.
func fetch(ctx context.Context, base, file string, stdout io.Writer) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	paths := make(chan string)
	go func() {
		defer close(paths)
		for line := range bytes.Lines(text) {
			if line = bytes.TrimSpace(line); len(line) == 0 {
				continue
			}
			select {
			case paths <- string(line):
			case <-ctx.Done():
				return
			}
		}
	}()
	// A request may wait for its permit as long as all others take.
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: inFlight}, Timeout: time.Hour}
	defer client.CloseIdleConnections()
	out := bufio.NewWriter(stdout)
	var (
		mu    sync.Mutex
		items int
		wg    sync.WaitGroup
	)
	for range inFlight {
		wg.Go(func() {
			for path := range paths {
				answer, err := get(ctx, client, base+path)
				if err != nil {
					cancel(fmt.Errorf("%s: %w", path, err)) // the first one counts
					return
				}
				mu.Lock()
				items++
				_, _ = out.Write(append(answer, '\n')) // Flush says what was wrong
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if err := errors.Join(context.Cause(ctx), out.Flush()); err != nil {
		return err
	}
	return os.WriteFile("results.json", fmt.Appendf(nil, "{\"items\": %d}\n", items), 0o600)
}

// get returns the response as one line of JSON.
func get(ctx context.Context, client *http.Client, url string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	var line bytes.Buffer
	if err := json.Compact(&line, body); err != nil {
		return nil, fmt.Errorf("the answer is not JSON: %w", err)
	}
	return line.Bytes(), nil
}
