// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Libraries open companion files by deriving their names from a data file's. An
// ending that begins with + is appended; the others replace the extension.
var (
	// dataCompanions hold part of the data. The key is the file's extension; ""
	// is any.
	dataCompanions = map[string]string{
		"": "+-wal +.wal", "shp": ".dbf .shx .prj .cpg", "bed": ".bim .fam", "pgen": ".pvar .psam", "hdr": ".img .dat .raw", "img": ".hdr",
		"mhd": ".raw .zraw", "obj": ".mtl", "gltf": ".bin", "onnx": "+.data +_data", "tif": ".tfw", "tiff": ".tfw", "vhdr": ".eeg .vmrk", "hea": ".dat",
	}
	// indexCompanions are derived from the file. Tasks need a copy, but in
	// place there is no need to watch them.
	indexCompanions = map[string]string{
		"":    "+-journal +.bai +.crai +.csi +.tbi +.fai +.gzi +.idx +.index +.amb +.ann +.bwt +.pac +.sa +.ovr +.aux.xml",
		"bam": ".bai", "cram": ".crai", "fa": ".dict", "fasta": ".dict", "fna": ".dict",
	}
	// prefixEnding matches the endings of file sets that are opened by their
	// common prefix: dbm, PLINK, Bowtie, HISAT, BWA, BLAST and TensorFlow.
	prefixEnding = lazyregexp.New(`^(db|dat|dir|pag|bak|bed|bim|fam|pgen|pvar|psam|(rev\.)?\d\.(bt2l?|ht2l?|ebwt)|amb|ann|bwt|pac|sa|[np](hr|in|sq|db|ot|tf|to)|index|data-\d+-of-\d+)$`)
)

// Companions returns the paths of the files that may hold part of a file's
// data.
func Companions(path string) []string { return companions(path, dataCompanions) }

func companions(path string, table map[string]string) []string {
	endings := table[""]
	if extension := extensionOf(path); extension != "" {
		endings += " " + table[extension]
	}
	var out []string
	for ending := range strings.FieldsSeq(endings) {
		if appended, ok := strings.CutPrefix(ending, "+"); ok {
			out = append(out, path+appended)
		} else {
			out = append(out, strings.TrimSuffix(path, filepath.Ext(path))+ending)
		}
	}
	return out
}

// endingPattern matches a name derived from an unknown one, in any directory:
// *.txt, */*_mask.png.
var endingPattern = lazyregexp.New(`^(\*/)?\*([^*/]*\.[^*/]+)$`)
