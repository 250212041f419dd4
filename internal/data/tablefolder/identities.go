// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/volley-batch/volley/internal/data/dataset"
	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// identityFolder has the pieces of identities and keys that the runs name, by digest. Runs over the same records share them.
const identityFolder = receiptFolder + "/records"

var identityName = lazyregexp.New(`^[0-9a-f]{64}\.ids$`)

func identityPath(to string, p *volleyv1.IdentityPiece) string {
	return destination.Join(to, fmt.Sprintf("%s/%x.ids", identityFolder, p.GetDigest()))
}

func pieceFile(to string, p *volleyv1.IdentityPiece) listedFile {
	return listedFile{identityPath(to, p), pieceVersion, dataset.PieceBytes(p)}
}

func dataOf(spec *volleyv1.JobSpec) *volleyv1.DataSet { return spec.GetSpace().GetMap().GetData() }

// listPieces returns each list of a data set that has an entry for every record.
func listPieces(data *volleyv1.DataSet) [][]*volleyv1.IdentityPiece {
	all := [][]*volleyv1.IdentityPiece{data.GetKeys(), data.GetIdentities(), data.GetStatIdentities()}
	return slices.DeleteFunc(all, func(pieces []*volleyv1.IdentityPiece) bool { return len(pieces) == 0 })
}

// listSpans returns the records of each piece of such lists, in the order of slices.Concat.
func listSpans(lists ...[]*volleyv1.IdentityPiece) (spans []sharding.Run) {
	for _, pieces := range lists {
		first := uint64(0)
		for _, p := range pieces {
			spans = append(spans, sharding.Run{First: first, Count: uint64(p.GetRecords())})
			first += uint64(p.GetRecords())
		}
	}
	return spans
}

func countRecords(pieces []*volleyv1.IdentityPiece) (records uint64) {
	for _, p := range pieces {
		records += uint64(p.GetRecords())
	}
	return records
}

// isLost reports whether an error says that a piece is missing or damaged.
func isLost(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// fetchPiece reads a piece of a job that the coordinator has, or that is being submitted.
func fetchPiece(ctx context.Context, o *Options, p *volleyv1.IdentityPiece) ([]byte, error) {
	if o.ReadBlob == nil {
		return nil, fmt.Errorf("%s: %w", identityPath(o.To, p), fs.ErrNotExist)
	}
	var content bytes.Buffer
	err := o.ReadBlob(ctx, p.GetDigest(), &content)
	return content.Bytes(), err
}

// readPiece returns the identities or keys in a piece. isStored says whether to look in the folder first.
func readPiece(ctx context.Context, o *Options, p *volleyv1.IdentityPiece, isStored bool) (_ []uint64, err error) {
	var content []byte
	if isStored {
		if content, err = o.RunCache.read(ctx, pieceFile(o.To, p)); err != nil && !isLost(err) {
			return nil, err
		}
	}
	if sum := sha256.Sum256(content); !bytes.Equal(sum[:], p.GetDigest()) {
		content, err = fetchPiece(ctx, o, p)
		if isLost(err) && !isStored { // a job that is planned by unit lacks the pieces that the table has
			return readPiece(ctx, o, p, true)
		}
		if err != nil {
			return nil, err
		}
	}
	ids, ok := dataset.IdentitiesInPiece(p, content)
	if !ok {
		return nil, fmt.Errorf("%s is damaged: %w", identityPath(o.To, p), fs.ErrNotExist)
	}
	return ids, nil
}

// maxReadAheadBytes bounds the pieces that a pieceReader holds.
const maxReadAheadBytes = 16 << 20

// pieceReader is readPiece for pieces that are asked for in order. It reads the next ones at the same time.
type pieceReader struct {
	options  *Options
	pieces   []*volleyv1.IdentityPiece
	isStored bool
	// mayBeNeeded takes a position in pieces.
	mayBeNeeded func(n int) bool
	ahead       map[int]*readAhead
}

type readAhead struct {
	ids []uint64
	err error
}

func (r *pieceReader) read(ctx context.Context, n int) ([]uint64, error) {
	if r.ahead[n] == nil {
		r.ahead = map[int]*readAhead{}
		var reading sync.WaitGroup
		size := int64(0)
		for next := n; next < len(r.pieces) && len(r.ahead) < filesAtOnce && size < maxReadAheadBytes; next++ {
			if next > n && !r.mayBeNeeded(next) {
				continue
			}
			got := new(readAhead)
			r.ahead[next] = got
			size += dataset.PieceBytes(r.pieces[next])
			reading.Go(func() { got.ids, got.err = readPiece(ctx, r.options, r.pieces[next], r.isStored) })
		}
		reading.Wait()
	}
	return r.ahead[n].ids, r.ahead[n].err
}

// storeIdentities copies the pieces of a data set that the folder lacks.
func storeIdentities(ctx context.Context, o *Options, data *volleyv1.DataSet) error {
	dir := destination.Join(o.To, identityFolder)
	entries, err := destination.List(ctx, dir)
	if err != nil {
		return err
	}
	sizes := map[string]int64{}
	for _, e := range entries {
		sizes[destination.Join(dir, e.Name)] = e.Size
	}
	var missing []*volleyv1.IdentityPiece
	for _, p := range slices.Concat(listPieces(data)...) {
		if path := identityPath(o.To, p); sizes[path] != dataset.PieceBytes(p) {
			sizes[path] = dataset.PieceBytes(p)
			missing = append(missing, p)
		}
	}
	return inParallel(ctx, missing, func(p *volleyv1.IdentityPiece) error {
		content, err := fetchPiece(ctx, o, p)
		if isLost(err) && data.GetUnits() != nil { // only a deleted table had it; the next submit makes it again
			return nil
		}
		if err != nil {
			return fmt.Errorf("copy the identities of the records to %s: %w", o.To, err)
		}
		return writeFile(ctx, identityPath(o.To, p), content)
	})
}

// matchRecords pairs the records of a run with equal ones of a new job, as the coordinator pairs those of two jobs.
func matchRecords(ctx context.Context, o *Options, r *run, now *volleyv1.DataSet) (*sharding.Renumbering, error) {
	numbers := new(sharding.Renumbering)
	was := dataOf(r.spec)
	from := was.GetIdentities()
	to := now.GetIdentities()
	if len(from) == 0 || len(to) == 0 {
		from = was.GetStatIdentities()
		to = now.GetStatIdentities()
	}
	if len(from) == 0 || len(to) == 0 || isUnrelated(o.Spec, r) {
		return numbers, nil // the first two are a table and files
	}
	offer := func(pieces []*volleyv1.IdentityPiece, isStored bool) sharding.Candidates {
		c := sharding.Candidates{Free: sharding.NewBitmap(countRecords(pieces)).Complement()}
		for _, p := range pieces {
			c.Pieces = append(c.Pieces, sharding.Piece{Key: string(p.GetDigest()), Records: p.GetRecords()})
		}
		spans := listSpans(pieces)
		reader := pieceReader{options: o, pieces: pieces, isStored: isStored, mayBeNeeded: func(n int) bool { return c.Free.Count(spans[n]) > 0 }}
		c.Read = func(n int) ([]uint64, error) { return reader.read(ctx, n) }
		return c
	}
	return numbers, sharding.Match(offer(from, true), offer(to, false), numbers.Add)
}
