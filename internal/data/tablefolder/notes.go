// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"reflect"
	"slices"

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
	// Former are the owners whose table this one has adopted, the last first. They may come back.
	Former []ownerNote `json:"former,omitempty"`
}

// maxFormerOwners bounds ownerNote.Former.
const maxFormerOwners = 16

// isOwnedBy reports whether a job is of the present owner or of a former one.
func (n ownerNote) isOwnedBy(o *Options) bool {
	return o.isOwner(n.JobName, n.Owner) || slices.ContainsFunc(n.Former, func(former ownerNote) bool { return former.isOwnedBy(o) })
}

type publisherNote struct {
	Cluster string `json:"cluster"`
	Job     uint64 `json:"job"`
	// SubmittedAt is in Unix milliseconds. Numbers repeat when an old copy of a state directory is put back.
	SubmittedAt int64 `json:"submittedAt"`
}

func (n publisherNote) runID() runID { return runID{n.SubmittedAt, n.Job} }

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
	if err := makeOwnFolders(o); err != nil || o.actsForOwner {
		return err
	}
	var stored ownerNote
	_ = readNote(ctx, o.To, ownerFile, &stored) // then it is replaced
	note := ownerNote{JobName: o.JobName, Owner: &o.Owner}
	if stored.Owner != nil && (stored.isOwnedBy(o) || o.mayContinue(stored.JobName, stored.Owner)) {
		all := slices.Insert(slices.Clone(stored.Former), 0, ownerNote{JobName: stored.JobName, Owner: stored.Owner})
		all = slices.DeleteFunc(all, func(n ownerNote) bool { return o.isOwner(n.JobName, n.Owner) })
		note.Former = append(note.Former, all[:min(len(all), maxFormerOwners)]...)
	}
	if reflect.DeepEqual(stored, note) {
		return nil
	}
	return writeNote(ctx, o.To, ownerFile, note)
}

func makeOwnFolders(o *Options) error {
	if destination.IsURL(o.To) {
		return nil
	}
	names := []string{stagingFolder, runFolder, identityFolder, asideFolder, digestFolder}
	if !o.FileFolders.IsEmpty() {
		names = append(names, fileListFolder)
	}
	for _, name := range names {
		if err := destination.MakeSharedFolder(destination.Join(o.To, name), o.IsSlotUser); err != nil {
			return err
		}
	}
	return nil
}
