// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const runFolder = receiptFolder + "/runs"

var runFileName = lazyregexp.New(`^(\d{13})-(\d+)-(\d{8})\.run$`)

// runFile has one TableRun, followed by its SHA-256.
type runFile struct {
	listedFile
	// number counts the files of a run.
	number int
}

// listRuns returns the runs with their files, the newest first. It reads none.
func listRuns(ctx context.Context, to string) ([]*run, error) {
	entries, err := destination.List(ctx, destination.Join(to, runFolder))
	return parseRuns(to, entries), err
}

func parseRuns(to string, entries []destination.Entry) (runs []*run) {
	dir := destination.Join(to, runFolder)
	for _, e := range entries {
		match := runFileName.FindStringSubmatch(e.Name)
		if match == nil {
			continue
		}
		var id runID
		id.submittedAt, _ = strconv.ParseInt(match[1], 10, 64)
		id.job, _ = strconv.ParseUint(match[2], 10, 64)
		if len(runs) == 0 || runs[len(runs)-1].id != id {
			runs = append(runs, &run{id: id, message: new(volleyv1.TableRun)})
		}
		r := runs[len(runs)-1]
		number, _ := strconv.Atoi(match[3])
		r.files = append(r.files, runFile{listedFile{destination.Join(dir, e.Name), e.Version, e.Size}, number})
	}
	sortNewestFirst(runs)
	return runs
}

func sortNewestFirst(runs []*run) {
	slices.SortFunc(runs, func(a, b *run) int { return b.id.compare(a.id) })
}

// readRuns is listRuns with the files read. It begins again if a publisher has replaced some meanwhile.
func readRuns(ctx context.Context, o *Options) (runs []*run, err error) {
	for range maxListings {
		var entries []destination.Entry
		if entries, err = destination.List(ctx, destination.Join(o.To, runFolder)); err != nil {
			return nil, err
		}
		o.RunCache.loadBundle(ctx, o.To, entries)
		runs = parseRuns(o.To, entries)
		if err = readRunFiles(ctx, o.RunCache, runs); !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	return runs, err
}

func readRunFiles(ctx context.Context, cache *RunCache, runs []*run) error {
	type update struct {
		of      *run
		file    listedFile
		message *volleyv1.TableRun
	}
	var updates []*update
	for _, r := range runs {
		for _, f := range r.files {
			updates = append(updates, &update{of: r, file: f.listedFile})
		}
	}
	if err := inParallel(ctx, updates, func(u *update) error {
		content, err := cache.read(ctx, u.file)
		u.message = decodeRunFile(content)
		return err
	}); err != nil {
		return err
	}
	for _, u := range updates {
		MergeRun(u.of.message, u.message)
	}
	for _, r := range runs {
		r.decodeSpec()
	}
	return nil
}

// decodeRunFile returns nil for a damaged file, whose rows are then of no known record.
func decodeRunFile(content []byte) *volleyv1.TableRun {
	end := max(len(content)-sha256.Size, 0)
	sum := sha256.Sum256(content[:end])
	if !bytes.Equal(sum[:], content[end:]) {
		return nil
	}
	message := new(volleyv1.TableRun)
	if err := proto.Unmarshal(content[:end], message); err != nil {
		return nil
	}
	return message
}

// appendRunFile writes the next file of a run.
func appendRunFile(ctx context.Context, to string, r *run, update *volleyv1.TableRun) error {
	content, err := proto.Marshal(update)
	if err != nil {
		return err
	}
	f := runFile{}
	if len(r.files) > 0 {
		f.number = r.files[len(r.files)-1].number + 1
	}
	f.path = destination.Join(to, fmt.Sprintf("%s/%013d-%d-%08d.run", runFolder, r.id.submittedAt, r.id.job, f.number))
	sum := sha256.Sum256(content)
	r.files = append(r.files, f)
	return writeFile(ctx, f.path, append(content, sum[:]...))
}

func readFile(ctx context.Context, path string) ([]byte, error) {
	file, err := destination.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

func writeFile(ctx context.Context, path string, content []byte) error {
	return destination.Write(ctx, path, destination.Options{}, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}
