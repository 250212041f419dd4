// SPDX-License-Identifier: Apache-2.0

package environment

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"hash"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/data/litter"
)

// Package is an installed Python package. The one without a name stands for the rest of the environment.
type Package struct {
	Name, Version string
	Digest        []byte
	// Entries are its files and folders at the top of site-packages.
	Entries []string
	// IsPlugin says that it offers entry points to other packages.
	IsPlugin bool
	// ActsWithoutImport says that it has a .pth file, or a library that others may load.
	ActsWithoutImport bool
	// ChangedAt is when it was installed, or when the newest file that Digest covers was written, in Unix milliseconds.
	// If there is a CodeDigest, only its files count.
	ChangedAt int64
	// CodeDigest is Digest without the files for which isData holds. It is nil without a listing.
	CodeDigest []byte
	// DataChangedAt is as in volleyv1.InstalledPackage.
	DataChangedAt []int64

	sum, codeSum hash.Hash
	// recordedAt is when its installer listed its files, which is the last step of an install.
	recordedAt time.Time
}

// PackageFolders returns those in which installers add and remove entries, whatever they install.
func PackageFolders(dir string) (folders []string) {
	if filepath.Base(dir) == "node_modules" {
		return []string{dir}
	}
	for _, pattern := range []string{sitePattern, "conda-meta"} {
		matches, _ := fs.Glob(os.DirFS(dir), pattern) // the pattern is valid
		for _, match := range matches {
			folders = append(folders, filepath.Join(dir, match))
		}
	}
	return folders
}

const (
	sitePattern = "lib/python*/site-packages"
	digestBytes = 12
)

// ListPackages returns the packages of an environment. With a listing, their digests cover the sizes and times of all
// files; without one, only what installers have recorded. An environment without Python has only the package
// without a name, and without a listing none.
func ListPackages(dir string, listing *Listing) []*Package {
	sites, _ := fs.Glob(os.DirFS(dir), sitePattern) // the pattern is valid
	if len(sites) == 0 && listing == nil {
		return nil
	}
	rest := &Package{ActsWithoutImport: true, sum: sha256.New(), codeSum: sha256.New()}
	packages, owners := []*Package{rest}, map[string]*Package{} // by path in dir
	var littered *Package                                       // nil while there is no litter
	var line []byte
	add := func(e entry) {
		owner := owners[e.rel]
		switch {
		case owner == nil && litter.IsIn(e.rel):
			if littered == nil {
				littered = &Package{Name: litter.PackageName, sum: sha256.New()}
				packages = append(packages, littered)
			}
			fmt.Fprintln(littered.sum, e.rel, e.info.Size(), e.info.ModTime().UnixNano())
		case isBytecode(e.rel), e.info.IsDir() && owner != nil:
		default:
			line = appendState(line[:0], e)
			cmp.Or(owner, rest).addEntry(e, line, listing != nil && isData(e, owners))
		}
	}
	for _, site := range append(sites, "conda-meta") {
		if _, err := os.Readlink(filepath.Join(dir, path.Dir(site))); err == nil && site != "conda-meta" {
			continue // conda's python3.1 -> python3.12
		}
		entries, _ := os.ReadDir(filepath.Join(dir, site)) // most environments lack one of them
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), ".dist-info") {
				packages = append(packages, readPackage(dir, site, e.Name(), owners))
			}
		}
		for _, e := range entries {
			if info, err := e.Info(); err == nil {
				add(entry{site + "/" + e.Name(), info})
				dateFolder(owners, rest, dir, entry{site + "/" + e.Name(), info})
			}
		}
	}
	if listing != nil {
		for i, e := range listing.entries {
			if !e.info.IsDir() {
				add(e)
			} else if listing.isEmptyFolder(i) && !isBytecode(e.rel) {
				rest.noteDataChange(e)
			}
		}
	}
	for _, p := range packages {
		p.Digest = p.sum.Sum(nil)[:digestBytes]
		if listing != nil && p.codeSum != nil {
			p.CodeDigest = p.codeSum.Sum(nil)[:digestBytes]
			p.DataChangedAt = thinTimes(p.DataChangedAt)
		}
	}
	return packages
}

// appendState appends what a digest covers of an entry. Stored jobs have digests of this encoding.
func appendState(line []byte, e entry) []byte {
	line = append(strconv.AppendQuote(line, e.rel), '\n')
	if e.info.IsDir() {
		return line
	}
	line = append(strconv.AppendInt(line, e.info.Size(), 10), ' ')
	return append(strconv.AppendInt(line, e.info.ModTime().UnixNano(), 10), '\n')
}

// addEntry takes an entry with the result of appendState.
func (p *Package) addEntry(e entry, state []byte, isData bool) {
	p.sum.Write(state)
	switch {
	case e.info.IsDir():
	case !isData:
		p.codeSum.Write(state)
		p.ChangedAt = max(p.ChangedAt, e.info.ModTime().UnixMilli())
	case p.Name == "" || e.info.ModTime().After(p.recordedAt):
		p.noteDataChange(e)
	}
}

func (p *Package) noteDataChange(e entry) {
	_, changed := FileTimes(e.info) // a download that was unpacked has old times of modification
	p.DataChangedAt = append(p.DataChangedAt, changed.UnixMilli())
}

// dateFolder raises ChangedAt for a folder at the top of site-packages.
func dateFolder(owners map[string]*Package, rest *Package, dir string, e entry) {
	owner := owners[e.rel]
	switch {
	case !e.info.IsDir(), isBytecode(e.rel):
	case strings.HasSuffix(e.rel, ".dist-info") && owner != nil:
		// Installers make this folder anew, while its files may be links into a cache, with the times of that.
		_, changed := FileTimes(e.info)
		owner.ChangedAt = max(owner.ChangedAt, changed.UnixMilli())
	case owner == nil:
		// The time of a module's folder changes with its bytecode.
		info, err := os.Stat(filepath.Join(dir, e.rel, "__init__.py"))
		if err != nil {
			info = e.info
		}
		_, changed := FileTimes(info)
		rest.ChangedAt = max(rest.ChangedAt, changed.UnixMilli())
	}
}

// readPackage reads a folder such as numpy-2.1.0.dist-info, and adds the package's files to owners.
func readPackage(dir, site, folder string, owners map[string]*Package) *Package {
	p := &Package{sum: sha256.New(), codeSum: sha256.New()}
	p.Name, p.Version, _ = strings.Cut(strings.ToValidUTF8(strings.TrimSuffix(folder, ".dist-info"), "?"), "-")
	record, _ := os.ReadFile(filepath.Join(dir, site, folder, "RECORD"))
	fmt.Fprintf(p.sum, "%s\n%s", folder, record)
	if info, err := os.Stat(filepath.Join(dir, site, folder, "RECORD")); err == nil {
		p.recordedAt = info.ModTime()
	}
	owners[site+"/"+folder] = p
	for line := range strings.Lines(strings.ToValidUTF8(string(record), "?")) {
		file, _, _ := strings.Cut(line, ",") // one with a comma in its name counts with the rest
		if isBytecode(file) {
			continue
		}
		top, _, _ := strings.Cut(file, "/")
		if top != ".." && top != folder && owners[site+"/"+top] != p {
			p.Entries, owners[site+"/"+top] = append(p.Entries, top), p
		}
		owners[path.Join(site, file)] = p
		base := path.Base(file)
		isLibrary := strings.HasPrefix(base, "lib") && (strings.Contains(base, ".so") || strings.HasSuffix(base, ".dylib")) && !strings.HasSuffix(top, ".libs")
		p.ActsWithoutImport = p.ActsWithoutImport || isLibrary || strings.HasSuffix(top, ".pth")
	}
	p.ActsWithoutImport = p.ActsWithoutImport || len(record) == 0
	points, _ := os.ReadFile(filepath.Join(dir, site, folder, "entry_points.txt"))
	for line := range strings.Lines(string(points)) {
		group, ok := strings.CutPrefix(strings.TrimSpace(line), "[")
		host, _, _ := strings.Cut(strings.TrimSuffix(group, "]"), ".")
		p.IsPlugin = p.IsPlugin || ok && !slices.Contains([]string{"console_scripts", "gui_scripts", "pipx", "distutils", "validate_pyproject", p.Name}, host)
	}
	return p
}
