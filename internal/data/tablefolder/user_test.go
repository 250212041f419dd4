// SPDX-License-Identifier: Apache-2.0

package tablefolder

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/volley-batch/volley/internal/data/destination"
)

// ownKey is that of the rows in the user's own files. No source has it.
const ownKey = 1000

// tableUser edits the files of a lab's table, and knows them only as a reader does.
type tableUser struct {
	lab *forgetfulLab
	// written has the contents that the user has made, and not removed again.
	written map[string]bool
	// restored has those that Volley has made and the user has put back. Their digests may be gone.
	restored map[string]bool
	edits    uint64
}

func (u *tableUser) listPaths(folder, suffix string) (paths []string) {
	dir := destination.Join(u.lab.to, folder)
	entries, err := destination.List(u.lab.Context(), dir)
	u.lab.must(err)
	for _, e := range entries {
		if strings.HasSuffix(e.Name, suffix) {
			paths = append(paths, destination.Join(dir, e.Name))
		}
	}
	return paths
}

// listParts returns the files with rows of records.
func (u *tableUser) listParts() []string {
	return slices.DeleteFunc(u.listPaths("", ".parquet"), func(path string) bool {
		rows := u.readRows(path)
		return len(rows) == 0 || rows[0].Key == ownKey
	})
}

func (u *tableUser) readRows(paths ...string) (rows []keyedRow) {
	for _, path := range paths {
		content := u.lab.readFile(path)
		found, err := parquet.Read[keyedRow](bytes.NewReader(content), int64(len(content)))
		u.lab.must(err)
		rows = append(rows, found...)
	}
	return rows
}

func (u *tableUser) readTable() []keyedRow { return u.readRows(u.listPaths("", ".parquet")...) }

// listLost returns those of some rows that the table lacks.
func (u *tableUser) listLost(rows []keyedRow) []keyedRow {
	now := u.readTable()
	return slices.DeleteFunc(slices.Clone(rows), func(r keyedRow) bool { return slices.Contains(now, r) })
}

// readChangedParts returns the rows in the parts that the user has written.
func (u *tableUser) readChangedParts() []keyedRow {
	return u.readRows(slices.DeleteFunc(u.listParts(), func(path string) bool { return !u.written[string(u.lab.readFile(path))] })...)
}

// listDropped returns the rows that have left the table since a readTable and a readChangedParts. The row of a changed
// part counts even if an equal one has come back: a killed job and its successor may each have set a copy aside.
func (u *tableUser) listDropped(before, changedBefore []keyedRow) []keyedRow {
	now := u.readTable()
	changedNow := u.readChangedParts()
	return slices.DeleteFunc(slices.Clone(before), func(r keyedRow) bool {
		if slices.Contains(changedBefore, r) {
			return slices.Contains(changedNow, r)
		}
		return slices.Contains(now, r)
	})
}

func (u *tableUser) write(path string, rows []keyedRow) {
	u.edits++
	var content bytes.Buffer
	u.lab.must(parquet.Write(&content, rows, parquet.PageBufferSize(1024), parquet.KeyValueMetadata("edit", fmt.Sprint(u.edits))))
	u.lab.writeFile(path, content.Bytes())
	u.written[content.String()] = true
}

func (u *tableUser) remove(path string) {
	delete(u.written, string(u.lab.readFile(path)))
	u.lab.must(destination.Remove(u.lab.Context(), path))
}

// merge writes the rows of some files into the first, in another order.
func (u *tableUser) merge(paths ...string) {
	rows := u.readRows(paths...)
	slices.Reverse(rows)
	for _, path := range paths {
		u.remove(path)
	}
	u.write(paths[0], rows)
}

func (u *tableUser) correct(path string) {
	rows := u.readRows(path)
	rows[0].Version += 1000
	u.remove(path)
	u.write(path, rows)
}

func (u *tableUser) addOwnFile() {
	name := fmt.Sprintf("part-0000000000-%020d-MYOWNROW.parquet", 1<<40+u.edits)
	u.write(destination.Join(u.lab.to, name), []keyedRow{{Key: ownKey, Number: u.edits}})
}

// editTable may change a file, and takes the records that it removes out of table.
func (u *tableUser) editTable(rng *rand.Rand, table records) {
	parts := u.listParts()
	if len(parts) == 0 {
		return
	}
	rng.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
	switch rng.IntN(7) {
	case 0:
		u.merge(parts[0])
	case 1:
		u.correct(parts[0])
	case 2:
		u.merge(parts[:min(len(parts), 2)]...)
	case 3:
		for _, r := range u.readRows(parts[0]) {
			delete(table, r.Key)
		}
		u.remove(parts[0])
	case 4:
		if publishedName.MatchString(path.Base(parts[0])) { // a Writer's table refuses it
			u.addOwnFile()
		}
	}
}

// withoutWholeFiles returns a table without the parts of a Writer, and without the changed parts that have a key of source.
func (u *tableUser) withoutWholeFiles(table, source records) records {
	left := maps.Clone(table)
	for _, part := range u.listParts() {
		rows := u.readRows(part)
		isReplaced := slices.ContainsFunc(rows, func(r keyedRow) bool {
			_, ok := source[r.Key]
			return ok
		})
		if !publishedName.MatchString(path.Base(part)) || (isReplaced && u.written[string(u.lab.readFile(part))]) {
			for _, r := range rows {
				delete(left, r.Key)
			}
		}
	}
	return left
}

// runWriter runs a job with `writer: volley`.
func (u *tableUser) runWriter(source records) {
	u.lab.job++
	var outputs []string
	for _, key := range slices.Sorted(maps.Keys(source)) {
		for n := range source[key] % 3 {
			outputs = append(outputs, fmt.Sprintf(`{"Key":%d,"Content":%d,"Number":%d,"Version":%d}`, key, source[key], n, u.lab.job))
		}
	}
	u.lab.must(writeRounds(u.lab.options().Options, outputs))
	u.lab.passAllDrops()
}

// waitAWeek makes all that is set aside old, and what the manifest knows of former files.
func (u *tableUser) waitAWeek() {
	m, err := readManifest(u.lab.Context(), u.lab.to)
	u.lab.must(err)
	for name, f := range m.Former {
		m.Former[name] = formerFile{manifestEntry: f.manifestEntry}
	}
	if len(m.Former) > 0 {
		u.lab.must(m.store(u.lab.Context(), u.lab.to, killAfter(1)))
	}
	longAgo := fmt.Sprint(time.Now().AddDate(0, 0, -AsideDays-1).UnixMilli())
	for _, from := range u.listPaths(asideFolder, "") {
		fields := strings.Split(path.Base(from), "-")
		fields[1] = longAgo
		name := strings.Join(fields, "-")
		u.lab.must(destination.Move(u.lab.Context(), from, destination.Join(u.lab.to, asideFolder+"/"+name), int64(len(u.lab.readFile(from)))))
	}
}

// wantOwnFiles fails unless all that the user has written is in the table or set aside, byte for byte.
func (u *tableUser) wantOwnFiles() {
	u.lab.Helper()
	missing := maps.Clone(u.written)
	for _, path := range slices.Concat(u.listPaths("", ""), u.listPaths(asideFolder, "")) {
		delete(missing, string(u.lab.readFile(path)))
	}
	if len(missing) > 0 {
		u.lab.Fatalf("job %d: %d files of the user are gone", u.lab.job, len(missing))
	}
}
