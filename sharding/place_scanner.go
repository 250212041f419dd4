// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"bytes"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// PlaceUseOf returns which parts of their Place the tasks of a job can read:
// through the placeholders and variables in the job file, or in their programs
// according to spec.PlaceUse. It is never nil.
func PlaceUseOf(spec *volleyv1.JobSpec) *volleyv1.PlaceUse {
	if spec.GetSpace().GetMap().GetServe() {
		return &volleyv1.PlaceUse{} // a warm program works for many tasks, and has no place
	}
	if IsMultiNodeSweep(spec) {
		return &volleyv1.PlaceUse{} // index and size are those of the ranks
	}
	use := &volleyv1.PlaceUse{
		Index: spec.GetPlaceUse().GetIndex(), Size: spec.GetPlaceUse().GetSize(), First: spec.GetPlaceUse().GetFirst(),
	}
	templates := slices.Clone(spec.GetCommand())
	for _, v := range spec.GetEnv() {
		templates = append(templates, v.GetValue())
	}
	if script, err := ScriptOf(spec.GetRun()); err == nil && script.Shell { // else braces are text
		templates = append(templates, spec.GetRun())
	}
	for _, t := range templates {
		for _, p := range Placeholders(t) {
			if p.Kind == PlaceholderValue {
				use.Index = use.Index || p.Name == "index"
				use.Size = use.Size || p.Name == "size" && !hidesBuiltin(spec.GetSpace(), p.Name)
				use.First = use.First || p.Name == "first" && !hidesBuiltin(spec.GetSpace(), p.Name)
			}
		}
	}
	for _, t := range append(templates, spec.GetRun()) {
		scan := PlaceScanner{}
		_, _ = scan.Write([]byte(t)) // never fails
		scan.AddTo(use)
	}
	use.Params = false // these two are no part of a Place: see ReadsOfPrograms
	use.JobName = false
	isCountOfTasks := spec.GetSpace().GetArray() > 0 && len(spec.GetArrayIndexes()) == 0 && spec.GetBatchScript() == nil
	if isCountOfTasks && !use.GetIndex() {
		// Tasks of an array differ only in their index. If nothing known reads
		// it, an installed program does, which cannot be scanned and may also
		// divide its data by the size. A list of indexes names pieces of work instead.
		use.Size = true
	}
	return use
}

// hidesBuiltin reports whether {name} is a parameter in all tasks, although there is a
// built-in of that name. In a map with Map.data it never is: columns have aliases.
func hidesBuiltin(space *volleyv1.Space, name string) bool {
	if m := space.GetMap(); len(m.GetManifest()) > 0 && !HasManyRecords(m.GetShard()) {
		manifest, err := ParseManifest(m.GetManifest())
		return err == nil && !manifest.open && slices.Contains(manifest.params.list, name)
	}
	return slices.Contains(space.GetSweep().GetTable().GetColumns(), name) ||
		slices.ContainsFunc(space.GetSweep().GetParams(), func(p *volleyv1.Param) bool { return p.GetName() == name })
}

// HasManyRecords reports whether a process may get several records. No column takes the
// place of a built-in placeholder then, not even in a shard that happens to have one record.
func HasManyRecords(shard *volleyv1.Shard) bool {
	return shard.GetRows() > 1 || shard.GetBytes() > 0 || shard.GetTargetMs() > 0
}

// PlaceScanner searches a source file or binary for the variables that hold a
// task's Place, its parameters and the name of its job. Write the file to it, then call AddTo.
type PlaceScanner struct {
	index, size, params, jobName bool
	// binary says that the file has a NUL byte. Other text may directly follow
	// a name then.
	binary bool
	// tail may hold the start of a name that the next Write completes.
	tail []byte
}

// placePrefixes are the prefixes of Volley's and AWS Batch's variables for a
// task's Place.
var placePrefixes = []string{"VOLLEY_", "AWS_BATCH_JOB_ARRAY_"}

// longestPlaceName bounds the length of tail.
const longestPlaceName = len("AWS_BATCH_JOB_ARRAY_JOB_NAME") + 1

// Write never fails.
func (s *PlaceScanner) Write(p []byte) (int, error) {
	s.binary = s.binary || bytes.IndexByte(p, 0) >= 0
	all := append(s.tail, p...)
	s.scan(all, false)
	s.tail = append(all[:0], all[max(0, len(all)-longestPlaceName):]...)
	return len(p), nil
}

// scan looks for the names in b. One at its end may continue in the next Write,
// unless last is set.
func (s *PlaceScanner) scan(b []byte, last bool) {
	for _, prefix := range placePrefixes {
		for rest := b; ; {
			at := bytes.Index(rest, []byte(prefix))
			if at < 0 {
				break
			}
			name := rest[at+len(prefix):]
			n := 0
			for n < len(name) && isNameByte(name[n]) {
				n++
			}
			if n < len(name) || last || n > len("JOB_NAME") {
				s.recordName(string(name[:n]))
			}
			rest = name // in a binary the next name may follow directly
		}
	}
}

func (s *PlaceScanner) recordName(name string) {
	is := func(known string) bool { return name == known || s.binary && strings.HasPrefix(name, known) }
	composed := name == "" || s.binary && (name[0] < 'A' || name[0] > 'Z') // built at run time: "VOLLEY_" + name
	s.index = s.index || composed || is("INDEX")
	s.size = s.size || composed || is("SIZE")
	s.params = s.params || composed || strings.HasPrefix(name, "PARAM")
	s.jobName = s.jobName || is("JOB_NAME")
}

func isNameByte(c byte) bool {
	return c == '_' || '0' <= c && c <= '9' || 'A' <= c && c <= 'Z' || 'a' <= c && c <= 'z'
}

// AddTo adds what was found to use. Call it after the last Write.
func (s *PlaceScanner) AddTo(use *volleyv1.PlaceUse) {
	s.scan(s.tail, true)
	use.Index = use.GetIndex() || s.index
	use.Size = use.GetSize() || s.size
	use.Params = use.GetParams() || s.params
	use.JobName = use.GetJobName() || s.jobName
}

// DescribePlaceUse formats use as placeholders: "{index} and {size}".
func DescribePlaceUse(use *volleyv1.PlaceUse) string {
	var names []string
	for _, part := range []struct {
		used bool
		name string
	}{{use.GetIndex(), "{index}"}, {use.GetSize(), "{size}"}, {use.GetFirst(), "{first}"}} {
		if part.used {
			names = append(names, part.name)
		}
	}
	return strings.Join(names, " and ")
}
