// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"archive/tar"
	"encoding/binary"
	"hash/crc32"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/testing/foreigntest"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/finding/findingtest"
)

func TestScanCacheTrimsOnlyScans(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreigntest.Plant(t, dir, "may.csv", "new-records")
	scanCache(dir).trim(0)
}

func TestScanCacheKeepsWarnings(t *testing.T) {
	t.Parallel()
	shard := tarOf(t, tar.FormatGNU, "a.jpg=", "b.jpg=", "a.cls=")
	src := table.Source{Name: "a.tar", Data: strings.NewReader(shard), Size: int64(len(shard))}
	scan, err := newFileScan(t.Context(), src, table.Options{Format: table.WebDataset}, nil, nil)
	must(t, err)
	defer scan.close()
	cache := scanCache(t.TempDir())
	path := cache.pathOf("a.tar", listedFile{}, nil, nil)
	cache.store(path, scan)
	stored := cache.load(path)
	defer stored.close()
	findingtest.WantKind(t, finding.SamplesMisread, stored.Warnings...)
}

func TestOlderScanOpensUnlessItHasWarnings(t *testing.T) {
	t.Parallel()
	for summary, opens := range map[string]bool{`{"Warnings":null}`: true, `{"Warnings":[{"Name":"a.tar","Msg":"odd"}]}`: false} {
		content := binary.LittleEndian.AppendUint32([]byte(summary), uint32(len(summary)))
		content = binary.LittleEndian.AppendUint32(content, crc32.ChecksumIEEE(content))
		scan := openFileScan(filepath.Join(write(t, t.TempDir(), files{"scan": string(content)}), "scan"))
		if (scan != nil) != opens {
			t.Errorf("%s: got %v", summary, scan)
		}
		scan.close()
	}
}
