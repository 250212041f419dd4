// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/volley-batch/volley/internal/data/destination"
)

// Notes are small JSON files about a table whose parts the tasks write.
const (
	ownerFile     = receiptFolder + "/owner.json"
	publisherFile = receiptFolder + "/publisher.json"
)

type ownerNote struct {
	JobName string `json:"job"`
	Owner   *Owner `json:"owner"`
}

type publisherNote struct {
	Cluster string `json:"cluster"`
	Job     uint64 `json:"job"`
	// SubmittedAt is in Unix milliseconds. Numbers repeat when an old copy of a state directory is put back.
	SubmittedAt int64 `json:"submittedAt"`
}

// readNote leaves note as it is if there is no such file.
func readNote(ctx context.Context, to, name string, note any) error {
	path := destination.Join(to, name)
	file, err := destination.Open(ctx, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	if err := json.NewDecoder(file).Decode(note); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func writeNote(ctx context.Context, to, name string, note any) error {
	return destination.Write(ctx, destination.Join(to, name), destination.Options{}, func(w io.Writer) error { return json.NewEncoder(w).Encode(note) })
}

// takeOwnership makes the folders of a table that the job may write, and notes whose it is.
func takeOwnership(ctx context.Context, o *Options) error {
	if !destination.IsURL(o.To) {
		if err := destination.MakeSharedFolder(destination.Join(o.To, stagingFolder), o.IsSlotUser); err != nil {
			return err
		}
	}
	var stored json.RawMessage
	_ = readNote(ctx, o.To, ownerFile, &stored) // then it is replaced
	note, err := json.Marshal(ownerNote{o.JobName, &o.Owner})
	if err != nil || bytes.Equal(stored, note) {
		return err
	}
	return writeNote(ctx, o.To, ownerFile, json.RawMessage(note))
}
