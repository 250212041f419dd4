// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"cmp"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
)

// maxFileCells bounds the cells that name files, as the files of a glob are.
const maxFileCells = 1 << 24

// MissingFiles describes the cells of one column whose files the submit has not found.
type MissingFiles struct {
	Column string
	// Count of Cells that are not empty are missing. The first is Name, because of Problem.
	Count, Cells  int
	Name, Problem string
	// LacksFolder: the first is a relative path, and the column states no folder.
	LacksFolder bool
}

// cellScanner makes the files that the cells of a table name part of its records, for Build. It comes after the
// tableScanner. Its memory grows with the number of those cells.
type cellScanner struct {
	*builder
	finder cellFinder
	// targets has for each of Map.file_columns the file of each record.
	targets [][]*cellTarget
}

func newCellScanner(b *builder) *cellScanner {
	return &cellScanner{builder: b, finder: cellFinder{dir: cmp.Or(b.o.JobDir, b.at.dir), targets: map[string]*cellTarget{}}}
}

func (s *cellScanner) scanAll() error {
	if err := s.checkColumns(); err != nil {
		return err
	}
	texts, err := s.readCells()
	if err != nil {
		return err
	}
	for i, column := range s.m.GetFileColumns() {
		folder := ""
		if folders := s.m.GetFileFolders(); i < len(folders) {
			folder = folders[i]
		}
		targets, err := s.findTargets(column, folder, texts[i])
		if err != nil {
			return err
		}
		s.targets = append(s.targets, targets)
		s.noteMissing(column, folder, texts[i], targets)
	}
	hasContents, err := s.hashLocalFiles()
	if err != nil {
		return err
	}
	if err := s.extendIdentities(hasContents); err != nil {
		return err
	}
	return s.storeList()
}

func (s *cellScanner) checkColumns() error {
	columns := s.m.GetFileColumns()
	switch {
	case len(s.index.tables) == 0:
		return filesError("each file is a record already, and has no cells; write `format: csv` for the rows of all files")
	case s.index.dialects[0].Format == table.WebDataset:
		return filesError("samples hold their files themselves")
	case s.m.GetGrow() != nil:
		return filesError("it cannot be used with map.grow: the program of a crawl fetches its pages itself")
	case s.data.GetRecords()*uint64(len(columns)) > maxFileCells:
		return filesError("more than %d cells name files; map over a part of the table", maxFileCells)
	}
	for _, name := range columns {
		if !s.data.GetOpenColumns() && !slices.Contains(s.data.GetColumns(), name) {
			return filesError("the records have no column %.200q; their columns are %.4000s", name, strings.Join(s.data.GetColumns(), ", "))
		}
	}
	return nil
}

// readCells returns the texts of each column. That of a null, or of a key that a record lacks, is empty.
func (s *cellScanner) readCells() ([][]string, error) {
	columns := s.m.GetFileColumns()
	positions := newSelection(columns)
	r := s.newFieldReader(table.View{Columns: columns})
	defer r.close()
	texts := make([][]string, len(columns))
	for i := range texts {
		texts[i] = make([]string, s.data.GetRecords())
	}
	for record := range s.data.GetRecords() {
		fields, err := r.read(record)
		if err != nil {
			return nil, err
		}
		for _, f := range positions.keepFields(fields) {
			if f.Kind != table.Text && f.Kind != table.Null {
				return nil, filesError("record %d has %.100s in the column %q: want one path or URL, as text", record, f.Value, f.Name)
			}
			texts[positions[f.Name]][record] = string(f.Value[:min(len(f.Value), maxCellBytes+1)])
		}
	}
	return texts, nil
}

// findTargets returns the file of each cell of a column. folder is as in Map.file_folders.
func (s *cellScanner) findTargets(column, folder string, texts []string) ([]*cellTarget, error) {
	start := normalizeURL(folder)
	if !remote.IsURL(start) {
		start = filepath.Clean(location{dir: s.finder.dir}.path(listedFile{name: folder}))
		if info, err := os.Stat(start); err != nil || !info.IsDir() {
			return nil, filesError("the folder of the column %q, %s, does not exist", column, start)
		}
	}
	ofJob := make([]*cellTarget, len(texts))
	for record, text := range texts {
		ofJob[record] = s.finder.addTarget(text, start)
	}
	ofTable := slices.Clone(ofJob)
	for file, t := range s.index.tables {
		tableFolder := s.folderOfTable(file)
		for record := t.first; folder == "" && record < t.first+t.records; record++ {
			if isRelativeCell(texts[record]) {
				ofTable[record] = s.finder.addTarget(texts[record], tableFolder)
			}
		}
	}
	if err := s.finder.lookUpPending(s.ctx); err != nil {
		return nil, err
	}
	return chooseTargets(column, ofJob, ofTable)
}

func (s *cellScanner) folderOfTable(file int) string { return s.at.folderOf(s.index.files.at(file)) }

func (s *cellScanner) noteMissing(column, folder string, texts []string, targets []*cellTarget) {
	missing := MissingFiles{Column: column}
	for record, t := range targets {
		if t.kind != NoFile {
			missing.Cells++
		}
		if t.problem == "" {
			continue
		}
		if missing.Count == 0 {
			missing.Name = t.name
			missing.Problem = t.problem
			missing.LacksFolder = folder == "" && isRelativeCell(texts[record])
		}
		missing.Count++
	}
	if missing.Count > 0 {
		s.missingFiles = append(s.missingFiles, missing)
	}
}

// hashLocalFiles sets their contents, if they are within the limits of BuildOptions. It adds them to the totals.
func (s *cellScanner) hashLocalFiles() (hasContents bool, _ error) {
	var local []*cellTarget
	var list fileList
	var bytes int64
	for _, targets := range s.targets {
		for _, t := range targets {
			s.newest = max(s.newest, t.modTime)
			if t.kind == LocalFile && t.problem == "" && !t.isUsed {
				local = append(local, t)
				list.add(t.listedFile)
				bytes += t.size
			}
			t.isUsed = true
		}
	}
	at := location{dir: s.finder.dir}
	s.bytes += bytes
	if len(local) > 0 {
		s.firstCellPath = at.path(local[0].listedFile)
	}
	if !s.o.mayHash(bytes, len(local)) {
		return false, nil
	}
	contents, err := hashFiles(s.ctx, at, &list, withoutNames)
	for i, content := range contents {
		local[i].content = content
	}
	return true, err
}

// extendIdentities replaces the identities and sizes of the rows by those of the rows with their files. The keys
// stay, so that the row of a changed file replaces its old one.
func (s *cellScanner) extendIdentities(hasContents bool) error {
	if s.o.Keys {
		s.data.Keys = KeysOf(s.data)
	}
	byContent := pieceWriter{blobs: s.blobs}
	byStat := pieceWriter{blobs: s.blobs}
	var reader PieceReader
	var record uint64
	for _, p := range s.data.GetIdentities() {
		ids, sizes, err := reader.Read(s.ctx, s.newBuilt(), p)
		if err != nil {
			return err
		}
		for i, id := range ids {
			size := packSize(int64(unpackSize(sizes[i])) + s.bytesOfFiles(record))
			err := errors.Join(s.addToShards(record, size), byStat.add(s.identityWithFiles(record, id, false), size))
			if err == nil && hasContents {
				err = byContent.add(s.identityWithFiles(record, id, true), size)
			}
			if err != nil {
				return err
			}
			record++
		}
	}
	err := errors.Join(byContent.endPiece(), byStat.endPiece())
	s.data.Identities = byContent.pieces
	s.data.StatIdentities = byStat.pieces
	return err
}

func (s *cellScanner) bytesOfFiles(record uint64) (bytes int64) {
	for _, targets := range s.targets {
		bytes += targets[record].size
	}
	return bytes
}

// identityWithFiles leaves out the names of the files. The row has its cells, and the folders may move.
func (s *cellScanner) identityWithFiles(record, ofRow uint64, byContent bool) uint64 {
	var ofFiles uint64 // in any order of the columns
	for i, column := range s.m.GetFileColumns() {
		b := appendText(append(make([]byte, 0, 128), hashedCell), column)
		switch t := s.targets[i][record]; {
		case t.problem != "":
			b = append(b, hashedMissing)
		case t.kind == LocalFile && byContent:
			b = binary.LittleEndian.AppendUint64(append(b, hashedFile), t.content)
		case t.kind == LocalFile:
			b = binary.AppendVarint(binary.AppendVarint(append(b, hashedStat), t.size), t.modTime)
		case t.kind == S3Object:
			b = appendText(binary.AppendVarint(append(b, hashedS3), t.size), t.etag)
		}
		ofFiles += identityOf(b)
	}
	return identityOf(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte{hashedCell}, ofRow), ofFiles))
}

// storeList sets DataSet.cell_files.
func (s *cellScanner) storeList() (err error) {
	cells := cellFiles{problems: map[uint64]string{}}
	for record := range s.data.GetRecords() {
		for _, targets := range s.targets {
			t := targets[record]
			if t.problem != "" {
				cells.problems[uint64(cells.list.n)] = t.problem
			} else {
				cells.counts[t.kind]++
			}
			cells.list.add(t.listedFile)
		}
		if len(cells.list.data) > maxBlobInMemory/2 {
			return filesError("the names of the files take more than %d MiB; map over a part of the table", maxBlobInMemory/2>>20)
		}
	}
	s.data.HasWebCells = cells.counts[WebFile] > 0
	s.data.CellFiles, err = s.blobs.put(cells.encode()...)
	return err
}
