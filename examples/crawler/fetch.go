// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// record has the columns of start.csv.
type record struct {
	URL string `json:"url"`
}

// row is the result for one record. Volley runs those of Add that it has not seen yet.
type row struct {
	Name  string   `json:"name"`
	Cents int      `json:"cents"`
	Add   []record `json:"add"`
	Error string   `json:"error,omitempty"`
}

// fetch reads records as lines of JSON, and prints a row for each.
func fetch(ctx context.Context, base string, stdin io.Reader, stdout io.Writer) error {
	for records := json.NewDecoder(stdin); records.More(); {
		var r record
		if err := records.Decode(&r); err != nil {
			return err
		}
		found, err := getItem(ctx, base+r.URL)
		out := row{Name: found.Name, Cents: found.Cents}
		if err != nil {
			out.Error = err.Error()
		}
		for _, url := range found.Related {
			out.Add = append(out.Add, record{url})
		}
		if err := json.NewEncoder(stdout).Encode(out); err != nil {
			return err
		}
	}
	return nil
}

func getItem(ctx context.Context, url string) (found item, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return found, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return found, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return found, err
	}
	if resp.StatusCode != http.StatusOK {
		return found, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	err = json.Unmarshal(body, &found)
	return found, err
}
