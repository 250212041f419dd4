// SPDX-License-Identifier: Apache-2.0

package pyenv

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

var (
	requiresRE  = lazyregexp.New(`(?m)^Requires-Dist: *([\w.-]+)(.*)`)
	nameRE      = lazyregexp.New(`(?m)^Name: *(\S+)`)
	versionRE   = lazyregexp.New(`(?m)^Version: *(\S+)`)
	compiledRE  = lazyregexp.New(`\.(so[.\d]*|dylib)$`)
	separatorRE = lazyregexp.New(`[-_.]+`)
	// condaRequestRE matches the names in a line such as: # update specs: ['numpy', 'conda-forge::scipy>=1']
	condaRequestRE = lazyregexp.New(`[\[ ]['"](?:[^'"]*::)?([\w.-]+)`)
)

// distribution is an installed Python package.
type distribution struct {
	name, site, metadata string
	// requirement installs it again; empty: it came from this machine's disk.
	requirement string
	// files are the rows of RECORD: path from site, hash and size.
	files [][]string
	// entries are its files and folders at the top of site.
	entries map[string]bool
}

func normalizeName(name string) string {
	return separatorRE.ReplaceAllString(strings.ToLower(name), "-")
}

// listDistributions returns those in a folder such as site-packages.
func listDistributions(site string) (list []*distribution) {
	entries, _ := os.ReadDir(site) // Python skips such a folder too
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), "-info") {
			continue
		}
		read := func(name string) string { return readOptional(filepath.Join(site, e.Name(), name)) }
		d := &distribution{site: site, entries: map[string]bool{e.Name(): true}}
		d.metadata, _, _ = strings.Cut(cmp.Or(read("METADATA"), read("PKG-INFO")), "\n\n")
		name, version := nameRE.FindStringSubmatch(d.metadata), versionRE.FindStringSubmatch(d.metadata)
		if name == nil || version == nil {
			continue
		}
		d.name = normalizeName(name[1])
		d.requirement = requirementOf(d.name, version[1], read("direct_url.json"), strings.HasPrefix(read("INSTALLER"), "conda"))
		record := csv.NewReader(strings.NewReader(read("RECORD")))
		record.FieldsPerRecord = 3
		d.files, _ = record.ReadAll() // without a valid one, its files belong to no package
		for _, row := range d.files {
			top, _, _ := strings.Cut(row[0], "/")
			d.entries[top] = true
		}
		for module := range strings.FieldsSeq(read("top_level.txt")) {
			d.entries[module] = true
		}
		list = append(list, d)
	}
	return list
}

// ListVersions returns the versions of an interpreter's packages from an index, by their names as a recipe spells them.
func ListVersions(python Interpreter) map[string]string {
	versions := map[string]string{}
	for _, site := range slices.Backward(python.Sites) { // the first one wins
		for _, d := range listDistributions(site) {
			_, versions[d.name], _ = strings.Cut(d.requirement, "==")
		}
	}
	return versions
}

// requirementOf returns distribution.requirement. The origin of a package of conda is the machine that built it.
func requirementOf(name, version, directURL string, isFromConda bool) string {
	var origin struct {
		URL, Subdirectory string
		VCS               map[string]string `json:"vcs_info"`
	}
	switch err := json.Unmarshal([]byte(directURL), &origin); {
	case err != nil || isFromConda:
		return name + "==" + version
	case strings.HasPrefix(origin.URL, "file:"):
		return ""
	case origin.VCS != nil:
		origin.URL = origin.VCS["vcs"] + "+" + origin.URL + "@" + origin.VCS["commit_id"]
	}
	return strings.TrimSuffix(name+" @ "+origin.URL+"#subdirectory="+origin.Subdirectory, "#subdirectory=")
}

// isEdited reports whether a module has another size than its installer recorded.
func (d *distribution) isEdited() bool {
	return slices.ContainsFunc(d.files, func(row []string) bool {
		if !strings.HasSuffix(row[0], ".py") || strings.HasPrefix(row[0], "..") || row[2] == "" {
			return false
		}
		info, err := os.Stat(filepath.Join(d.site, row[0]))
		return err == nil && strconv.FormatInt(info.Size(), 10) != row[2]
	})
}

// isPortableCheckout reports whether it comes from a repository, for which nodes may have no key, and a copy of its files will do.
// That is not so if a package from an index requires it, since an installer would look for it there.
func (d *distribution) isPortableCheckout(all []*distribution) bool {
	isCheckout := func(p *distribution) bool { return strings.Contains(p.requirement, " @ git+") }
	return isCheckout(d) && len(d.files) > 0 &&
		!slices.ContainsFunc(d.files, func(row []string) bool { return compiledRE.MatchString(row[0]) }) &&
		!slices.ContainsFunc(all, func(p *distribution) bool {
			return p.requirement != "" && !isCheckout(p) &&
				slices.ContainsFunc(requiresRE.FindAllStringSubmatch(p.metadata, -1), func(m []string) bool { return normalizeName(m[1]) == d.name })
		})
}

func (d *distribution) providesAny(modules map[string]bool) bool {
	for entry := range d.entries {
		if _, ok := modules[moduleOf(entry)]; ok {
			return true
		}
	}
	return false
}

// moduleOf returns the module that a file or folder in site-packages is.
func moduleOf(entry string) string {
	module, _, _ := strings.Cut(entry, ".")
	return module
}

// platformDependencies returns the packages that others need only on some platforms, such as appnope or triton.
func platformDependencies(all []*distribution) map[string]bool {
	names := map[string]bool{}
	for _, d := range all {
		for _, m := range requiresRE.FindAllStringSubmatch(d.metadata, -1) {
			if strings.Contains(m[2], "platform_") || strings.Contains(m[2], "sys_platform") {
				names[normalizeName(m[1])] = !strings.Contains(m[2], "extra ==") || names[normalizeName(m[1])]
			}
		}
	}
	return names
}

// condaPackages is what conda has installed in an environment.
type condaPackages struct {
	// exact has all packages with their builds, and requested the versions of those that the user asked for.
	exact, requested []string
	channels         []string
	// entries are their files and folders at the top of site-packages.
	entries map[string]bool
}

func listCondaPackages(dir string) condaPackages {
	list := condaPackages{entries: map[string]bool{}}
	requests := condaRequestRE.FindAllStringSubmatch(readOptional(filepath.Join(dir, "conda-meta", "history")), -1)
	files, _ := os.ReadDir(filepath.Join(dir, "conda-meta")) // a venv has none
	for _, file := range files {
		var p struct {
			Name, Version, Build, URL string
			Files                     []string
		}
		data, _ := os.ReadFile(filepath.Join(dir, "conda-meta", file.Name()))
		if json.Unmarshal(data, &p) != nil {
			continue
		}
		list.exact = append(list.exact, p.Name+"="+p.Version+"="+p.Build)
		if p.Name == "python" || len(requests) == 0 || slices.ContainsFunc(requests, func(m []string) bool { return m[1] == p.Name }) {
			list.requested = append(list.requested, p.Name+"="+p.Version)
		}
		parts := strings.Split(p.URL, "/") // CHANNEL/PLATFORM/FILE
		if channel := strings.Join(parts[:max(0, len(parts)-2)], "/"); channel != "" && !slices.Contains(list.channels, channel) {
			list.channels = append(list.channels, channel)
		}
		for _, path := range p.Files {
			_, path, _ = strings.Cut(path, "site-packages/")
			top, _, _ := strings.Cut(path, "/")
			list.entries[top] = true
		}
	}
	return list
}
