// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/project"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// programInputs adds the files that package project finds by reading the job's
// programs. It decides which are copied, linked or only watched.
type programInputs struct {
	*projectDir
	report  *report
	inputs  *inputSet
	watcher *watcher
	spec    *volleyv1.JobSpec
	data    *mapData // nil unless the job is a map

	recordFiles recordFiles

	// logs have what the programs were seen to read and write.
	logs []*project.AccessLog
	// finders have scanned the commands, which use foundEnvironments.
	finders           []*project.Finder
	foundEnvironments []project.Found
	// inferredBytes is the size of the copied files that no program names
	// directly.
	inferredBytes int64
}

func newProgramInputs(inputs *inputSet, spec *volleyv1.JobSpec, data *mapData) *programInputs {
	dir := inputs.projectDir
	return &programInputs{
		projectDir: dir, report: inputs.report, inputs: inputs, spec: spec, data: data,
		watcher: &watcher{projectDir: dir, report: inputs.report, inputs: inputs, data: data},
	}
}

// addAll adds what the job's programs import, source and open.
func (pi *programInputs) addAll(ctx context.Context, root *node) error {
	if err := pi.addProgram(ctx, root, "", nil); err != nil {
		return err
	}
	for i, g := range listItems(root.get("multiNode").get("groups")) {
		if err := pi.addProgram(ctx, g, indexPath("multiNode.groups", i), root); err != nil {
			return err
		}
	}
	warnOfNamedFiles(ctx, pi.inputs, pi.data, pi.spec, root)
	return addRecordFiles(ctx, pi, root)
}

// addProgram handles one mapping with command or run: the job, or a node group
// below the job above. Diagnostics point at that key.
func (pi *programInputs) addProgram(ctx context.Context, root *node, path string, above *node) error {
	command, run := root.get("command"), root.get("run")
	at, key := command, "command"
	if at == nil {
		at, key = run, "run"
	}
	if at == nil {
		return nil
	}
	layout := layoutFinder{pi}
	reached := layout.extendToPrograms(ctx, root, above)
	f := pi.scanProgram(ctx, root, above)
	pi.logs, pi.finders = append(pi.logs, f.Log), append(pi.finders, f)
	if records := pi.spec.GetDeferred().GetRecords(); records != nil {
		records.SidecarEndings = f.Log.Endings()
	}
	if err := pi.watcher.watchSidecars(ctx, f.Log.Endings()); err != nil {
		return err
	}
	key = keyPath(path, key)
	all := withMissing(f.Log.Files(), reached)
	if pi.data != nil && pi.spec.GetSpace().GetMap().GetPlacesFiles() {
		all = append(all, listPlacedSidecars(pi, f.Log.Endings())...)
	}
	layout.noteUvProject(f)
	if pi.container != nil {
		all = slices.DeleteFunc(all, func(f project.Found) bool {
			return pi.isImage(f.Path) || f.Outside && (f.Environment || f.Absolute && !pi.isUsersOwn(f.Path))
		})
		all = pi.dropWritableDirectories(ctx, all, root, above)
	}
	if err := pi.addFound(ctx, f.Log, all, at, key); err != nil {
		return err
	}
	layout.addOutputLinks(f.Log, all, at, key)
	return nil
}

// dropWritableDirectories leaves to pathWatcher the directories that programs reach only through a writable
// mount. What tasks write there stays, and would be a new input of the next run.
func (pi *programInputs) dropWritableDirectories(ctx context.Context, all []project.Found, root, above *node) []project.Found {
	mayHoldOutputs := func(f project.Found) bool {
		isInput := f.Dir && !f.Empty && !f.Environment && (!f.Outside || pi.inPlace)
		return isInput && slices.ContainsFunc(pi.container.GetMounts(), func(m *volleyv1.Mount) bool {
			return m.GetSource() != "" && !m.GetReadOnly() && dirContains(m.GetSource(), f.Path)
		})
	}
	if !slices.ContainsFunc(all, mayHoldOutputs) {
		return all
	}
	// What is still found when writable mounts lead nowhere is reached in another way, such as a relative path.
	dir, blind := *pi.projectDir, *pi
	blind.projectDir, dir.container = &dir, proto.CloneOf(pi.container)
	for _, m := range dir.container.GetMounts() {
		if !m.GetReadOnly() {
			m.Source = os.DevNull
		}
	}
	needed := map[string]bool{}
	for _, f := range blind.scanProgram(ctx, root, above).Log.Files() {
		needed[f.Path] = !f.Empty
	}
	return slices.DeleteFunc(all, func(f project.Found) bool {
		drop := mayHoldOutputs(f) && !needed[f.Path]
		if drop {
			pi.watcher.inPlaceOnly = append(pi.watcher.inPlaceOnly, f)
		}
		return drop
	})
}

// scanProgram scans the command or run of a mapping: see addProgram.
func (pi *programInputs) scanProgram(ctx context.Context, root, above *node) *project.Finder {
	command, run := root.get("command"), root.get("run")
	f := pi.newFinder()
	if wantsShellEnv(cmp.Or(above, root)) && canGetShell(pi.o, pi.spec) {
		setShellPaths(f, pi.o, pi.spec)
	}
	for _, top := range []*node{above, root} {
		for _, n := range listItems(top.get("passEnv")) {
			value, _ := pi.o.Getenv(n.text)
			f.SetVariable(n.text, value)
		}
	}
	for _, n := range []*node{above, root} {
		if env := n.get("env"); env != nil {
			for _, e := range env.entries {
				f.SetVariable(e.key.text, pi.withMountSources(e.val.text))
			}
		}
	}
	for _, dir := range chosenEditableDirs(pi.projectDir, cmp.Or(above, root)) {
		f.AddEditableDirs(pi.finderPath(dir))
	}
	for _, env := range pi.inputs.environments {
		f.AddEditableInstalls(pi.finderPath(pi.dir), pi.finderPath(env))
	}
	if command != nil {
		words := slices.Clone(pi.container.GetEntrypoint())
		before := ""
		for _, n := range listItems(command) {
			w, ok := literalWord(n.text)
			if !ok { // it depends on parameters
				f.Mention(before, n.text)
			}
			if !ok && endsWithInlineScript(append(slices.Clip(words), n.text)) { // its other words are known, as in `run`
				w = n.text
			}
			words, before = append(words, pi.withMountSources(w)), w
		}
		f.Command(words)
	} else {
		f.Script(pi.withMountSources(run.text))
		if words := pi.container.GetEntrypoint(); len(words) > 0 {
			f.Command(words)
		}
	}
	pi.scanVariants(ctx, f, listItems(command), run)
	return f
}

// addMounted takes the place of addAll if tasks start in a directory of their image, where relative paths do
// not lead to the project. It watches the files that the programs use through mounts.
func (pi *programInputs) addMounted(root *node) {
	base, ok := pi.mountSource(pi.container.GetDirectory())
	if !ok {
		base = os.DevNull // no relative path exists there
	}
	f := project.NewFinder(project.Options{Dirs: []string{base}, Base: base, InPlace: true, Mounts: pi.mountSources()})
	for _, v := range pi.spec.GetEnv() {
		f.SetVariable(v.GetName(), pi.withMountSources(v.GetValue()))
	}
	scan := func(command []string, run string) {
		words := slices.Clone(pi.container.GetEntrypoint())
		for _, w := range command {
			w, _ = literalWord(w) // empty, and so unknown, if it depends on parameters
			words = append(words, w)
		}
		for i, w := range words {
			words[i] = pi.withMountSources(w)
		}
		f.ExpandedCommand(words)
		if run = pi.withMountSources(run); run != "" {
			f.Script(run)
			f.ExpandedScript(run)
		}
	}
	scan(pi.spec.GetCommand(), pi.spec.GetRun())
	for _, g := range pi.spec.GetMultiNode().GetGroups() {
		scan(g.GetCommand(), g.GetRun())
	}
	pi.logs = append(pi.logs, f.Log)
	pi.inputs.why = "used through a mount"
	for _, found := range f.Log.Files() {
		if pi.isMounted(found.Path) && !found.Dir && !found.Private && !found.Repository && !pi.isImage(found.Path) && found.Path != pi.jobFile && pi.inputs.items[found.Path] == nil {
			pi.addOutsideFile(found, root.get("image"), "image")
		}
	}
	pi.inputs.why = ""
}

// maxVariants bounds the expansions of a command that are scanned for files.
const maxVariants = 256

// scanVariants looks for files that parameters name: conf/{model}.yaml.
func (pi *programInputs) scanVariants(ctx context.Context, f *project.Finder, command []*node, run *node) {
	if pi.spec.GetSpace().GetSweep().GetWandb() != nil || pi.inputs.hasConfigFiles { // the program gets all parameters, in one way or another
		command = append(slices.Clip(command), &node{text: "{" + sharding.AllParams + sharding.FormatMark + "argparse}"})
	}
	var program strings.Builder
	if run != nil {
		program.WriteString(run.text)
	}
	for _, n := range command {
		program.WriteString(n.text)
	}
	text := program.String()
	// All combinations of the parameters' string values, up to maxVariants.
	variants := []map[string]string{{}}
	sweep := pi.spec.GetSpace().GetSweep()
	if table := sweep.GetTable(); len(table.GetColumns()) > 0 && !pi.inPlace && strings.Contains(text, "{") {
		variants = tableVariants(table)
	}
	for _, p := range sweep.GetParams() {
		hasFormat := strings.Contains(text, "{"+p.GetName()+"!:")
		if !hasFormat && !strings.Contains(text, "{"+p.GetName()+"}") {
			continue
		}
		var next []map[string]string
		for _, v := range sharding.SpelledValues(sweep, p) {
			word := v.GetStringValue()
			if hasFormat {
				word = sharding.ValueOf(v).String()
			}
			if !mayBePath(word) {
				continue
			}
			for _, with := range variants {
				if len(next) < maxVariants {
					with = maps.Clone(with)
					with[p.GetName()] = word
					next = append(next, with)
				}
			}
		}
		if len(next) > 0 {
			variants = next
		}
	}
	if pi.data != nil && pi.spec.GetSpace().GetMap().GetPlacesFiles() {
		chooser := newVariantChooser(pi)
		variants = chooser.listVariants(ctx, text)
		f.Log.IsGiven = chooser.isPlacedData
		defer func() { f.Log.IsGiven = nil }()
	} else if pi.data != nil {
		variants = pi.recordVariants(ctx, text)
	}
	variants = append(wordVariants(sweep, text, variants), variants...)
	for _, with := range variants {
		if len(with) == 0 {
			return
		}
		value := func(name string) (string, bool) { return with[name], true }
		if run != nil {
			if line, err := sharding.Expand(run.text, value); err == nil && allShellSafe(with) {
				f.ExpandedScript(pi.withMountSources(line))
			} else if t, err := sharding.ParseShellTemplate(run.text); err == nil {
				if line, err := t.Execute(value); err == nil {
					f.ExpandedScript(pi.withMountSources(line))
				}
			}
			continue
		}
		words := []string{}
		for _, n := range command {
			w, err := sharding.Expand(n.text, value)
			if err != nil {
				return
			}
			words = append(words, pi.withMountSources(w))
		}
		f.ExpandedCommand(words)
	}
}

// wordVariants returns a variant for each of the first maxVariants words that the placeholders in text, such as
// {args}, make of a sweep's texts and lists. Other placeholders are as in the first of others.
func wordVariants(sweep *volleyv1.Sweep, text string, others []map[string]string) (list []map[string]string) {
	seen := map[string]bool{}
	for _, p := range sharding.Placeholders(text) {
		if format, _ := sharding.ParseFormat(p.Format); !format.MakesWords() {
			continue
		}
		for _, word := range wordsOfValues(sweep, p) {
			if seen[word] || !mayBePath(word) || len(list) == maxVariants {
				continue
			}
			with := map[string]string{}
			if len(others) > 0 {
				maps.Copy(with, others[0])
			}
			seen[word], with[p.Name] = true, word
			list = append(list, with)
		}
	}
	return list
}

// wordsOfValues returns the words that may name files in the values for a placeholder that makes words.
// Those for Hydra are written as for argparse, which has no quotes and brackets.
func wordsOfValues(sweep *volleyv1.Sweep, p sharding.Placeholder) []string {
	format, _ := sharding.ParseFormat(strings.Replace(p.Format, "hydra", "argparse", 1))
	var words []string
	add := func(name string, v *volleyv1.Value) {
		if v.GetStringValue() != "" {
			point, _ := sharding.NewPoint([]string{name}, []sharding.Value{sharding.ValueOf(v)}) // checkSweep has reported errors
			more, _ := format.AppendWords(nil, point, p.Name)
			words = append(words, more...)
		}
	}
	for _, param := range sweep.GetParams() {
		for _, v := range sharding.SpelledValues(sweep, param) {
			add(param.GetName(), v)
		}
	}
	columns, cells := sweep.GetTable().GetColumns(), sweep.GetTable().GetCells()
	for i, cell := range cells[:min(len(cells), maxVariants*len(columns))] {
		add(columns[i%len(columns)], cell)
	}
	return words
}

// tableVariants returns the values of the first maxVariants points of a table.
func tableVariants(table *volleyv1.Table) (list []map[string]string) {
	columns, cells := table.GetColumns(), table.GetCells()
	for row := range slices.Chunk(cells[:min(len(cells), maxVariants*len(columns))], len(columns)) {
		with := map[string]string{}
		for i, cell := range row {
			if word := sharding.ValueOf(cell).String(); mayBePath(word) {
				with[columns[i]] = word
			}
		}
		list = append(list, with)
	}
	return list
}

// recordVariants returns the values that each record of a map puts into the
// command, to find the files that they name: `cat {file}`. For more than
// maxVariants records it returns nil: see warnOfNamedFiles.
func (pi *programInputs) recordVariants(ctx context.Context, text string) []map[string]string {
	if m := pi.spec.GetSpace().GetMap(); m.GetShard() != nil || m.GetServe() || m.GetFormat() == volleyv1.MapFormat_MAP_FORMAT_FILES {
		return nil // the command gets no field of a record, or the files are the data set
	}
	m := pi.data.set
	if m.Records() > maxVariants {
		return nil
	}
	r := m.NewReader(ctx)
	defer func() { _ = r.Close() }() // opened for reading
	var list []map[string]string
	for i := range m.Records() {
		point, err := r.Point(i)
		if err != nil {
			return list
		}
		with := map[string]string{}
		for name, v := range point.All() {
			word := v.String()
			if slices.Contains(pi.spec.GetSpace().GetMap().GetFileColumns(), name) {
				continue // tasks get another path
			}
			if !strings.Contains(text, "{"+name+"}") && !strings.Contains(text, "{"+name+"!:") || !mayBePath(word) {
				continue
			}
			with[name] = word
		}
		if len(with) > 0 {
			list = append(list, with)
		}
	}
	return list
}

// mayBePath reports whether a value is worth looking for on the disk.
func mayBePath(value string) bool {
	return value != "" && len(value) <= 4096 && !strings.ContainsAny(value, "\n\x00")
}

// allShellSafe reports whether all values can be put into a shell line without
// quotes.
func allShellSafe(values map[string]string) bool {
	for _, v := range values {
		if strings.Trim(v, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./-+,@%:") != "" {
			return false
		}
	}
	return true
}

// addFound adds the files that a Finder found, and warns of those that tasks cannot
// have.
func (pi *programInputs) addFound(ctx context.Context, log *project.AccessLog, all []project.Found, n *node, path string) error {
	var unwatched []project.Found
	lacking := false
	for _, found := range all {
		pi.inputs.why, pi.inputs.opened = found.Why, found.Data && pi.inPlace || found.Absolute
		switch {
		case found.Inferred && pi.records.IsRecordData(found.Path):
		case found.Environment:
			pi.addFoundEnvironment(found, n, path)
		case found.Repository:
			pi.linkRepository(found.Path, n, path)
		case found.Private && !found.Outside:
			pi.linkPrivate(found.Path, n, path)
		case found.Outside && found.Absolute && !pi.inPlace:
			pi.addOutsideFile(found, n, path)
		case found.Outside && !pi.inPlace:
			if !lacking { // one warning is enough
				pi.report.warn(n.location(), finding.FileLeftOut.New(pi.rel(found.Path),
					fmt.Sprintf("%s, %s, is outside the job file's directory: tasks do not have it", pi.rel(found.Path), found.Why)))
			}
			lacking = true
		case found.Empty:
			pi.inputs.addEmptyDirectory(found.Path, n, path)
		case found.Dir && pi.inPlace: // handled below, after the files found in it
		case found.Dir && pi.inputs.addExternalDirectory(found.Path, n, path):
		case found.Dir:
			if err := pi.addFoundDirectory(ctx, found.Path, n, path); err != nil {
				return err
			}
		case found.Inferred && pi.inPlace && len(pi.inputs.items) >= pi.o.SnapshotFiles:
			unwatched = append(unwatched, found)
		default:
			pi.addFoundFile(found, n, path)
		}
	}
	pi.inputs.why, pi.inputs.opened = "", false
	if !pi.inPlace {
		return nil
	}
	for abs, it := range pi.inputs.items { // outputs of one run are not inputs of the next
		if it.why == pi.inputs.currentReason() && log.Produces(abs) {
			delete(pi.inputs.items, abs)
		}
	}
	if pi.o.singleCommand {
		return nil
	}
	for _, found := range all {
		if found.Dir && !found.Empty && !found.Environment && pi.inputs.items[found.Path] == nil && !pi.inputs.inWatchedDirectory(found.Path) {
			pi.inputs.why, pi.inputs.opened = found.Why, true
			unclear, err := pi.watcher.watchDirectory(ctx, log, found.Path, n, path)
			if err != nil {
				return err
			}
			unwatched = append(unwatched, unclear...)
		}
	}
	pi.inputs.why, pi.inputs.opened = "", false
	pi.watcher.watchDoubtful(ctx, append(log.Unwatched(), unwatched...), n)
	return ctx.Err()
}

// addFoundFile adds a file that programs need.
func (pi *programInputs) addFoundFile(found project.Found, n *node, path string) {
	if found.Data {
		info, err := os.Stat(found.Path)
		if found.Path == pi.jobFile || err == nil && pi.isOwnOutput(info) || found.Inferred && pi.inPlace && pi.watcher.isCovered(found.Path, false) {
			return
		}
	}
	known := pi.inputs.items[found.Path] != nil
	pi.inputs.addFile(found.Path, n, path, false)
	it := pi.inputs.items[found.Path]
	if it == nil {
		return
	}
	if found.Metadata && !known {
		it.identity = emptyDigest[:]
	}
	it.incidental = found.Inferred && pi.inPlace && !known
	if found.Inferred && !known {
		pi.inferredBytes += pi.copiedBytes(it)
	}
	// A list may name more than can be copied, and the user did not ask for a
	// copy: link the files instead.
	if !pi.inPlace && (found.Linked || found.Inferred && !known && pi.inferredBytes > pi.o.SnapshotBytes/2) {
		it.kind, it.staysInPlace = linkedFile, found.Linked
	}
}

// addFoundDirectory adds a directory that a program names or reads, if it is
// small enough to copy to each node. A larger one is linked instead. The job
// file's own directory cannot be linked, and is left out.
func (pi *programInputs) addFoundDirectory(ctx context.Context, dir string, n *node, path string) error {
	if it := pi.inputs.items[dir]; it != nil || pi.inputs.full || pi.isVolleyState(dir) {
		return nil
	}
	m, err := pi.measureDir(ctx, dir)
	if err != nil {
		return err
	}
	room, files := pi.o.SnapshotBytes, pi.o.SnapshotFiles
	for _, it := range pi.inputs.items {
		if !dirContains(dir, it.abs) {
			room -= pi.copiedBytes(it)
			files--
		}
	}
	if m.copied <= room && m.files <= files {
		before := len(pi.inputs.items)
		if err := pi.inputs.addTree(ctx, dir, n, path, nil); err != nil {
			return err
		}
		if len(pi.inputs.items) == before {
			pi.inputs.addEmptyDirectory(dir, n, path)
		}
		return nil
	}
	what := fmt.Sprintf("%s, %s, has %s in %d files", pi.rel(dir), pi.inputs.currentReason(), formatSize(m.bytes), m.files)
	if m.files > maxMeasured {
		what = fmt.Sprintf("%s, %s, has more than %d files", pi.rel(dir), pi.inputs.currentReason(), maxMeasured)
	}
	name, ok := pi.nameInProject(dir)
	for abs, it := range pi.inputs.items {
		ok = ok && (!dirContains(dir, abs) || !it.isDeclared())
	}
	if !ok {
		pi.report.warn(n.location(), finding.FileLeftOut.NewWithRemedy(pi.rel(dir),
			what+", too much to copy: only the files named in `inputs` are included", tooLargeHint))
		return nil
	}
	pi.inputs.warnOfSharedFolder(n, name, what+", too much to copy")
	pi.inputs.items[dir] = &inputItem{abs: dir, name: name, at: n, path: path, why: pi.inputs.currentReason(), kind: externalDirectory}
	return nil
}

// addFoundEnvironment adds an environment that programs use. One outside the
// project is neither copied nor read, because it is shared and may be of any
// size.
func (pi *programInputs) addFoundEnvironment(found project.Found, n *node, path string) {
	pi.foundEnvironments = append(pi.foundEnvironments, found)
	if pi.contains(found.Path) {
		pi.inputs.addEnvironment(found.Path, n, path)
	} else if pi.inputs.items[found.Path] == nil {
		identity := rememberFact(pi.o.Cache, "installed packages", found.Path, func() []byte { return installedPackages(found.Path) })
		pi.inputs.items[found.Path] = &inputItem{
			abs: found.Path, name: outsideName(found.Path), at: n, path: path, why: pi.inputs.currentReason(), kind: watchedDirectory, identity: identity, opened: true,
		}
	}
}

// installedPackages returns a digest of what pip, conda or npm installed in an
// environment: the names in its package directory, and the sizes and times of
// the files and installer records there.
func installedPackages(dir string) []byte {
	sum := sha256.New()
	lists := append(project.Glob(filepath.Join(dir, "lib", "python*", "site-packages")), filepath.Join(dir, "conda-meta"))
	if filepath.Base(dir) == "node_modules" {
		lists = []string{dir}
	}
	for _, list := range lists {
		entries, _ := os.ReadDir(list) // most environments lack one of them
		for _, e := range entries {
			name := e.Name()
			if name == "__pycache__" || name == ".cache" {
				continue
			}
			fmt.Fprintf(sum, "%q\n", name)
			record := filepath.Join(list, name)
			switch {
			case strings.HasSuffix(name, ".dist-info"):
				record = filepath.Join(record, "RECORD")
			case e.IsDir() && list == dir:
				record = filepath.Join(record, "package.json")
			}
			if info, err := os.Stat(record); err == nil && !info.IsDir() {
				fmt.Fprintf(sum, "%d %d\n", info.Size(), info.ModTime().UnixNano())
			}
		}
	}
	return sum.Sum(nil)
}

// addOutsideFile adds a file that tasks read by absolute path. It is not
// copied, but its content is part of the job's identity. Large data files and
// directories are left to pathWatcher.
func (pi *programInputs) addOutsideFile(found project.Found, n *node, path string) {
	info, err := os.Stat(found.Path)
	if err == nil && info.Mode().IsRegular() && (info.Size() <= pi.o.FileBytes || !found.Data) && len(pi.inputs.items) < pi.o.SnapshotFiles {
		pi.inputs.items[found.Path] = &inputItem{abs: found.Path, name: outsideName(found.Path), at: n, path: path, size: info.Size(), why: pi.inputs.currentReason(), kind: outsideFile, opened: true}
		return
	}
	pi.watcher.inPlaceOnly = append(pi.watcher.inPlaceOnly, found)
}

// linkRepository gives tasks a link to the project's .git, so that they find
// their own directory as the top of the repository, not the user's directory
// above it. Commits do not affect the job's identity. Remote nodes have no
// repository.
func (pi *programInputs) linkRepository(abs string, n *node, path string) {
	if !pi.o.Remote {
		pi.inputs.items[abs] = &inputItem{abs: abs, name: pi.rel(abs), at: n, path: path, why: pi.inputs.currentReason(), kind: repository, opened: true}
	}
}

// linkPrivate adds a file of secrets such as .env without storing it: tasks get
// a link. Its content, less the values of the job's secrets, is part of the
// job's identity.
func (pi *programInputs) linkPrivate(abs string, n *node, path string) {
	if pi.inputs.items[abs] != nil {
		return // the user named it
	}
	name, _ := pi.inputName(abs)
	if pi.o.Remote && !pi.inPlace {
		pi.report.warn(n.location(), finding.FileLeftOut.NewWithRemedy(name,
			fmt.Sprintf("%s, %s, is not sent to the nodes, since inputs are stored unencrypted", name, pi.inputs.currentReason()),
			fmt.Sprintf("name its variables in `secrets`, or write `inputs: [%s]`", name)))
		return
	}
	sum, size, err := digestWithoutSecrets(pi.spec.GetSecrets(), abs)
	if err != nil {
		return // tasks cannot read it either
	}
	pi.inputs.items[abs] = &inputItem{abs: abs, name: name, at: n, path: path, size: size, why: pi.inputs.currentReason(), kind: linkedFile, identity: sum, opened: true, staysInPlace: true}
}
