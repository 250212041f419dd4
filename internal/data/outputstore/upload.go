// SPDX-License-Identifier: Apache-2.0

package outputstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"iter"
	"strconv"
	"time"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const lastSuffix = ".last"

// partKeyRE finds the name of an upload, its digest and its time. A user's copy in another folder is no upload.
var partKeyRE = lazyregexp.New(`^(files/[^/]+/[0-9a-f]{2}/([0-9a-f]{64})/(\d{13})-\w+)\.\d{5}(?:\.last)?$`)

// newUploadName returns a name that sorts after those of earlier uploads to the folder.
func newUploadName(folder string) string {
	return fmt.Sprintf("%s%013d-%.10s", folder, time.Now().UnixMilli(), rand.Text())
}

func partKey(uploadName string, number int) string {
	return fmt.Sprintf("%s.%05d", uploadName, number)
}

// upload is one try to store a file.
type upload struct {
	name string
	// digest has the raw bytes.
	digest string
	// began is by the clock of a coordinator, like the times of jobs.
	began    time.Time
	parts    []objstore.Object
	complete bool
}

// listUploads yields the uploads below a prefix: those of one digest together, the oldest first. It ends after an error.
func listUploads(ctx context.Context, objects objstore.Store, prefix string) iter.Seq2[upload, error] {
	return func(yield func(upload, error) bool) {
		var current upload
		for object, err := range objects.List(ctx, prefix) {
			if err != nil {
				yield(upload{}, storeError(err))
				return
			}
			match := partKeyRE.FindStringSubmatch(object.Key)
			if match == nil {
				continue
			}
			if match[1] != current.name {
				if current.name != "" && !yield(current, nil) {
					return
				}
				digest, _ := hex.DecodeString(match[2]) // the pattern has checked these
				began, _ := strconv.ParseInt(match[3], 10, 64)
				current = upload{name: match[1], digest: string(digest), began: time.UnixMilli(began)}
			}
			current.complete = object.Key == partKey(current.name, len(current.parts))+lastSuffix
			current.parts = append(current.parts, object)
		}
		if current.name != "" {
			yield(current, nil)
		}
	}
}
