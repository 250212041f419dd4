// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/volley-batch/volley/internal/data/destination"
	"github.com/volley-batch/volley/internal/sys/atomicfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const (
	// receiptFolder begins with an underscore, so that pyarrow, Spark and maps leave it out.
	receiptFolder = "_volley"
	receiptSuffix = ".rows"
)

var partName = lazyregexp.New(`^part-\d+-\d+-[A-Z2-7]{8}\.(parquet|jsonl)$`)

// IsOwnName reports whether an entry of a table's folder is named like those that a Writer makes.
func IsOwnName(name string) bool {
	return name == receiptFolder || partName.MatchString(name) || strings.HasPrefix(name, atomicfile.Prefix)
}

// receipt says what a part has.
type receipt struct {
	JobName string `json:"job"`
	// Owner is nil in the receipts of older programs.
	Owner *Owner `json:"owner"`
	// Columns is the signature of export.Parts.
	Columns   string   `json:"columns"`
	RowHashes []uint64 `json:"rows"`
	// Size is in bytes, and Digest the SHA-256 of the part. The receipts of older programs have neither.
	Size   int64  `json:"size,omitempty"`
	Digest []byte `json:"sha256,omitempty"`
}

// decodeReceipt returns an empty receipt for a damaged one.
func decodeReceipt(content []byte) (r receipt) {
	if json.Unmarshal(content, &r) != nil {
		return receipt{}
	}
	return r
}

// folder is the path or URL of a table.
type folder string

func (f folder) partPath(part string) string { return destination.Join(string(f), part) }

func (f folder) receiptPath(part string) string {
	return f.partPath(receiptFolder + "/" + part + receiptSuffix)
}

// listParts returns the names that have a receipt, and for each whether the part is there.
func (f folder) listParts(ctx context.Context) (map[string]bool, error) {
	files, err := destination.List(ctx, string(f))
	if err != nil {
		return nil, err
	}
	receipts, err := destination.List(ctx, f.partPath(receiptFolder))
	if err != nil {
		return nil, err
	}
	parts := map[string]bool{}
	for _, e := range receipts {
		if part, ok := strings.CutSuffix(e.Name, receiptSuffix); ok && partName.MatchString(part) {
			parts[part] = false
		}
	}
	for _, e := range files {
		if _, hasReceipt := parts[e.Name]; hasReceipt {
			parts[e.Name] = true
		} else if partName.MatchString(e.Name) && !publishedName.MatchString(e.Name) {
			return nil, errUnlisted(f.partPath(e.Name))
		}
	}
	return parts, nil
}

// ListForeign returns the names of the files in the folder of a Writer that have its format, and are no parts.
func ListForeign(ctx context.Context, to, format string) (names []string, _ error) {
	entries, err := destination.List(ctx, to)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, "."+format) && !partName.MatchString(e.Name) {
			names = append(names, e.Name)
		}
	}
	return names, err
}

func errUnlisted(path string) error {
	return fmt.Errorf("%s is not listed in %s, so its rows might be there twice: remove it", path, receiptFolder)
}

func (f folder) readReceipt(ctx context.Context, part string) (r receipt, _ error) {
	file, err := destination.Open(ctx, f.receiptPath(part))
	if err != nil {
		return r, err
	}
	defer file.Close()
	if err := json.NewDecoder(file).Decode(&r); err != nil {
		return r, fmt.Errorf("read %s: %w", f.receiptPath(part), err)
	}
	return r, nil
}

func (f folder) writeReceipt(ctx context.Context, part string, r receipt) error {
	return destination.Write(ctx, f.receiptPath(part), destination.Options{}, func(w io.Writer) error { return json.NewEncoder(w).Encode(r) })
}

// writePart stores the receipt and calls checkLease before the part appears.
func (f folder) writePart(ctx context.Context, part string, r receipt, write func(io.Writer) error, checkLease func(context.Context) error) error {
	return destination.Write(ctx, f.partPath(part), destination.Options{}, func(file io.Writer) error {
		hash := sha256.New()
		var counter textCounter
		if err := write(io.MultiWriter(file, hash, &counter)); err != nil {
			return err
		}
		r.Size = counter.bytes
		r.Digest = hash.Sum(nil)
		if err := f.writeReceipt(ctx, part, r); err != nil {
			return err
		}
		return checkLease(ctx)
	})
}
