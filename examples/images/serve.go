// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// batch is how many images the program asks for at a time.
const batch = 16

// record is an image of the map. Volley also gives "file" and "stem".
type record struct {
	Path string `json:"path"`
}

// serve labels the images that the worker gives on conn, until it says that there are no more.
func serve(conn io.ReadWriter, label func(image string) (results, error)) error {
	in, out := json.NewDecoder(conn), json.NewEncoder(conn)
	next := map[string]int{"next": batch}
	if err := out.Encode(next); err != nil {
		return fmt.Errorf("ask for images: %w", err)
	}
	for {
		var line struct {
			First   int // the id of the first record
			Records []record
			End     bool
			Error   string
		}
		switch err := in.Decode(&line); {
		case err != nil:
			return fmt.Errorf("read from the worker: %w", err)
		case line.Error != "":
			return errors.New("the worker says: " + line.Error)
		case line.End:
			return nil
		}
		// Ask ahead, so that the next batch is there when this one is done.
		if err := out.Encode(next); err != nil {
			return fmt.Errorf("ask for images: %w", err)
		}
		for i, r := range line.Records {
			row, err := label(r.Path)
			answer := []any{line.First + i, row}
			if err != nil {
				answer = []any{line.First + i, nil, err.Error()}
			}
			// Answer each image at once: what the worker has is never done again.
			if err := out.Encode(map[string][][]any{"done": {answer}}); err != nil {
				return fmt.Errorf("report %s: %w", r.Path, err)
			}
		}
	}
}

// serveLines reads records from in, and prints a row for each.
func serveLines(in io.Reader, out io.Writer, label func(image string) (results, error)) error {
	records, rows := json.NewDecoder(in), json.NewEncoder(out)
	for records.More() {
		var r record
		if err := records.Decode(&r); err != nil {
			return fmt.Errorf("read a record: %w", err)
		}
		var row any
		row, err := label(r.Path)
		if err != nil {
			row = map[string]string{"error": err.Error()}
		}
		if err := rows.Encode(row); err != nil {
			return fmt.Errorf("report %s: %w", r.Path, err)
		}
	}
	return nil
}
