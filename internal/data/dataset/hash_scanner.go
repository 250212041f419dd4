// SPDX-License-Identifier: Apache-2.0

package dataset

import (
	"context"
	"errors"
	"fmt"
	"runtime"

	"github.com/volley-batch/volley/internal/data/table"
	"github.com/volley-batch/volley/internal/text/finding"
)

// maxParallelScans bounds the files that are read at a time, each with its pages or blocks in memory.
const maxParallelScans = 8

// hashScanner adds files of Parquet or WebDataset to a tableScanner, by the hashes of their values. It reads several at a time.
type hashScanner struct {
	*tableScanner
	copies []copiedFile
	cache  scanCache // empty: none
}

// scannedFile is the result for one file. scan is nil for an empty one.
type scannedFile struct {
	file   listedFile
	copied copiedFile
	scan   *fileScan
	err    error
}

func (s *hashScanner) scanFiles() error {
	width := min(runtime.GOMAXPROCS(0), maxParallelScans)
	isRemote := s.at.bucketURL != "" && s.copies == nil
	if isRemote {
		width, s.cache = maxParallelScans, scanCache(s.o.CacheDir)
	}
	if isRemote && !s.isShard {
		defer s.cache.trim(maxScanCacheBytes)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var running []chan scannedFile // in the order of the files
	defer func() {
		cancel()
		for _, result := range running {
			(<-result).scan.close()
		}
	}()
	if s.o.FirstRecords > 0 { // the first file is mostly enough
		width = 1
	}
	var damaged DamageError
	for next := 0; next < s.found.n || len(running) > 0; {
		for ; next < s.found.n && len(running) < width; next++ {
			result, i := make(chan scannedFile, 1), next
			running = append(running, result)
			go func() { result <- s.hashFile(ctx, i) }()
		}
		done := <-running[0]
		running = running[1:]
		if damage, ok := errors.AsType[*DamageError](done.err); ok {
			damaged.Files = append(damaged.Files, damage.Files...)
			continue
		}
		if err := s.addScan(done); err != nil {
			return err
		}
		if s.o.FirstRecords > 0 && s.data.GetRecords() >= s.o.FirstRecords {
			addTypesOfLaterFiles(s, next)
			break
		}
	}
	if len(damaged.Files) > 0 && (!s.o.SkipsDamaged || s.data.GetRecords() == 0) {
		return &DamageError{Files: damaged.Files, Hint: s.o.DamageHint}
	}
	s.hasSkippedFiles = len(damaged.Files) > 0
	s.warnings = finding.Append(s.warnings, damaged.toWarning())
	if isRemote {
		s.schema.RemoteFiles = s.index.files.n
	}
	return nil
}

// hashFile changes nothing in s.
func (s *hashScanner) hashFile(ctx context.Context, i int) (result scannedFile) {
	result.err = s.withFile(i, s.copies, func(src table.Source, f listedFile, copied copiedFile) (err error) {
		result.file, result.copied = f, copied
		if f.size == 0 && s.options.Format == table.Parquet {
			return nil
		}
		keys := s.newKeyHasher(f)
		path := s.cache.pathOf(s.schema.Records+" "+src.Name, f, s.m.GetColumns(), keys)
		if s.cache != "" {
			result.scan = s.cache.load(path)
		}
		if result.scan != nil {
			return nil
		}
		result.scan, err = newFileScan(ctx, src, s.options, s.m.GetColumns(), keys)
		if err == nil && s.cache != "" {
			s.cache.store(path, result.scan)
		}
		return err
	})
	return result
}

func (s *hashScanner) addScan(f scannedFile) error {
	defer f.scan.close()
	if f.err != nil || f.scan == nil || f.scan.Records == 0 {
		return f.err
	}
	dialect, err := table.ParseDialect(f.scan.Dialect)
	if err != nil {
		return err
	}
	name, areSamples := s.at.label(f.file), dialect.Format == table.WebDataset
	for _, c := range f.scan.Columns {
		s.keys.add([]string{c.Name}, true)
		if !areSamples && s.selected.has(c.Name) {
			s.schema.addStoredColumn(schemaExample{File: s.index.files.n, Name: name, Size: f.file.size}, c)
		}
	}
	if areSamples || !s.m.GetTyped() { // those of Parquet are about its rows as JSON
		s.addWarnings(f.scan.Warnings)
	}
	place := appendMembers([]byte{hashedValues}, s.partitionFields(f.file, dialect.Format))
	if areSamples && s.selected.has(table.URLColumn) {
		place = appendText(place, name)
	}
	t, ofPlace := tableFile{first: s.data.GetRecords(), records: f.scan.Records, copy: f.copied.copy, offset: f.copied.offset}, identityOf(place)
	s.marks.restart()
	err = f.scan.eachRecord(func(h table.HashedRecord, key keyHash) error {
		if h.Size > table.MaxRecord && !s.m.GetTyped() {
			return &table.Error{Name: name, Msg: fmt.Sprintf("record %d has more than %d MiB", s.data.GetRecords()-t.first+1, table.MaxRecord>>20), Hint: "leave some of it out with `columns`"}
		}
		if areSamples && f.scan.CanSeek && s.marks.due() { // the mark of a row of Parquet is its number
			s.marks.add(mark{record: s.data.GetRecords(), position: h.Mark})
		}
		s.marks.passed(int(h.Size))
		if err := s.countRecord(packSize(h.Size + 1)); err != nil {
			return err
		}
		err := s.identities.pieces.add(h.Hash^ofPlace, packSize(h.Size+1))
		if err == nil && s.recordKeys != nil {
			err = s.recordKeys.add(key, h.Hash^ofPlace, packSize(h.Size+1))
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.addTable(f.file, t, dialect)
}
