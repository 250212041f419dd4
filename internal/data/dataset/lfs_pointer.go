// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"bytes"
	"os"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// warnOfLFSPointers warns if a local file is a pointer of Git LFS. It reads the first few that have the size of one.
func warnOfLFSPointers(at location, files *fileList) []*volleyv1.Finding {
	const smallest, largest, mostReads = 120, 140, 16
	reads := 0
	for _, f := range files.eachFile {
		if reads == mostReads || at.bucketURL != "" {
			break
		}
		if f.size < smallest || f.size > largest {
			continue
		}
		reads++
		if content, _ := os.ReadFile(at.path(f)); bytes.HasPrefix(content, []byte(table.LFSPointer)) { // who needs the file names an error
			return []*volleyv1.Finding{finding.LFSPointer.New(f.name, "this is a pointer of Git LFS, and not the data")}
		}
	}
	return nil
}
