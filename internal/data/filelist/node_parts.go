// SPDX-License-Identifier: Apache-2.0

package filelist

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const partStart = listStart + "part\n"

// NodePart is what one node has of the outputs of a job with MultiNode.share_files. Its text is a list with further lines,
// which Cut leaves out.
type NodePart struct {
	// Node is its number, which is not in the text.
	Node  uint32
	Files []*volleyv1.OutputFile
	// Given names the files with which the attempt began, and which this node has left alone. Only the main node has
	// them in Files.
	Given []string
	// Missing are the declared outputs that this node lacks.
	Missing []string
}

// Prepend returns a result with the part before it.
func (p *NodePart) Prepend(result []byte) []byte {
	text := []byte(partStart)
	for _, name := range p.Given {
		text = fmt.Appendf(text, "given %q\n", name)
	}
	for _, name := range p.Missing {
		text = fmt.Appendf(text, "missing %q\n", name)
	}
	return append(appendFiles(text, p.Files), result...)
}

// CutNodePart undoes NodePart.Prepend. The part is nil if text has none.
func CutNodePart(text []byte) (p *NodePart, result []byte) {
	if !bytes.HasPrefix(text, []byte(partStart)) {
		return nil, text
	}
	p = &NodePart{}
	p.Files, result = Cut(text)
	for line := range strings.SplitSeq(string(text[:len(text)-len(result)]), "\n") {
		kind, quoted, _ := strings.Cut(line, " ")
		name, _ := strconv.Unquote(quoted)
		switch kind {
		case "given":
			p.Given = append(p.Given, name)
		case "missing":
			p.Missing = append(p.Missing, name)
		}
	}
	return p, result
}

// UniteParts returns the outputs that the nodes would have on a shared file system, sorted by name. Of different
// versions the first part's counts, and conflict is a warning that names one of them.
func UniteParts(parts []*NodePart) (files []*volleyv1.OutputFile, conflict string, _ error) {
	u := partUnion{versions: map[string]nodeVersion{}, losers: map[string]uint32{}}
	lacking := map[string]int{}
	untouched := map[string]int{}
	var given []nodeVersion
	for _, p := range parts {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(p.Missing))) {
			lacking[name]++
			if lacking[name] == len(parts) {
				return nil, "", fmt.Errorf("the output %s is missing", name)
			}
		}
		isGiven := map[string]bool{}
		for _, name := range p.Given {
			isGiven[name] = true
			untouched[name]++
		}
		for _, f := range p.Files {
			if isGiven[f.GetName()] {
				given = append(given, nodeVersion{f, p.Node})
			} else {
				u.addVersion(nodeVersion{f, p.Node})
			}
		}
	}
	for _, v := range given {
		if untouched[v.file.GetName()] == len(parts) { // else a node has replaced or removed it
			u.addVersion(v)
		}
	}
	files, err := u.listFiles()
	return files, u.describeConflicts(), err
}

type nodeVersion struct {
	file *volleyv1.OutputFile
	node uint32
}

type partUnion struct {
	versions map[string]nodeVersion
	// losers has, by name, a node whose version differs from that in versions.
	losers map[string]uint32
}

func (u *partUnion) addVersion(v nodeVersion) {
	name := v.file.GetName()
	first, exists := u.versions[name]
	if !exists {
		u.versions[name] = v
	} else if !bytes.Equal(first.file.GetDigest(), v.file.GetDigest()) {
		u.losers[name] = v.node
	}
}

func (u *partUnion) listFiles() (files []*volleyv1.OutputFile, _ error) {
	for _, name := range slices.Sorted(maps.Keys(u.versions)) {
		for folder := path.Dir(name); folder != path.Dir(folder); folder = path.Dir(folder) {
			if other, isFile := u.versions[folder]; isFile {
				return nil, fmt.Errorf("the output %s is a file on node %d and a folder on node %d", folder, other.node, u.versions[name].node)
			}
		}
		files = append(files, u.versions[name].file)
	}
	if len(files) > MaxFiles || len(Prepend(files, nil)) > MaxBytes {
		return nil, ErrTooMany
	}
	return files, nil
}

func (u *partUnion) describeConflicts() string {
	const maxNamed = 3
	names := slices.Sorted(maps.Keys(u.losers))
	if len(names) == 0 {
		return ""
	}
	winner := u.versions[names[0]].node
	text := fmt.Sprintf("nodes %d and %d wrote different bytes to %s, and the outputs have those of node %d", winner, u.losers[names[0]], names[0], winner)
	if len(names) > 1 {
		text += ", likewise " + strings.Join(names[1:min(len(names), maxNamed)], ", ")
	}
	if len(names) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(names)-maxNamed)
	}
	return text
}
