// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// pyCallScanner scans the calls and strings of one module for the files that
// they read, write or run.
type pyCallScanner struct {
	*pyProgram
	file *pyFile
}

func (c *pyCallScanner) evalArg(a pyRange) []string {
	return c.evaluator.eval(c.file, a.from, a.to, 0)
}

// scanCalls scans all calls of the module: with paths, those that change the
// import path; without, the others.
func (c *pyCallScanner) scanCalls(paths bool) {
	defer func(at position) { c.Log.pos = at }(c.Log.pos)
	var open []bool // open brackets; true for a list or dictionary
	for i, t := range c.file.tokens {
		switch before := c.file.at(i - 1); bracket(t) {
		case 1:
			open = append(open, !t.is("(") && (before.kind != pyName || slices.Contains(pyKeywords, before.text)) && bracket(before) != -1)
		case -1:
			open = open[:max(len(open)-1, 0)]
		}
		if !paths && t.kind == pyString && !c.file.skip[i] && len(open) > 0 && open[len(open)-1] {
			c.addListedDir(t.text, "named by "+c.displayName(c.file.path))
		}
		if !paths && (t.kind == pyString || len(t.parts) > 1) && !c.file.skip[i] {
			text := t.text
			if len(t.parts) > 1 {
				text = t.parts[0] + "{"
			}
			c.mentionPath(text)
			c.Log.writesSQL = c.Log.writesSQL || writingSQL.MatchString(text)
		}
		if !t.is("(") || c.file.at(i-1).kind != pyName || c.file.skip[i] || c.file.at(i-2).isName("def") || c.file.at(i-2).isName("class") {
			continue
		}
		begin := i - 1
		for c.file.at(begin-1).is(".") && c.file.at(begin-2).kind == pyName {
			begin -= 2
		}
		name, _ := c.file.dotted(begin)
		c.Log.pos = position{c.file.path, c.file.scopes[i], i}
		c.evaluator.relative = false
		if paths {
			c.scanPathCall(name, i)
		} else {
			c.scanCall(name, begin, i)
		}
	}
	if paths {
		return
	}
	for _, names := range c.file.bound { // PATH = os.path.join("data", "x.csv"), for whatever opens it
		for _, list := range names {
			for _, b := range list {
				for _, s := range c.evaluator.eval(c.file, b.from, b.to, 0) {
					c.mentionPath(s)
				}
			}
		}
	}
}

func (c *pyCallScanner) scanPathCall(name string, open int) {
	switch _, last, _ := cutLast(name); last {
	case "add_argument":
		c.evaluator.declareOption(c.file, c.file.arguments(open))
	case "setup_root", "find_root":
		c.scanFindRoot(open)
	}
	var at int
	switch name {
	case "sys.path.insert":
		at = 1
	case "sys.path.append", "sys.path.extend", "site.addsitedir", "path.append":
	case "path.insert":
		at = 1
	default:
		return
	}
	args := c.file.arguments(open)
	if len(args) <= at {
		return
	}
	from, to := args[at].from, args[at].to
	parts := []pyRange{{from: from, to: to}}
	if c.file.at(from).is("[") {
		parts = c.file.arguments(from)
	}
	for _, a := range parts {
		dirs := c.evalArg(a)
		if len(dirs) == 0 {
			c.searchAbove()
		}
		for _, text := range dirs {
			dir, absolute := c.resolve(text, c.cwd)
			c.searchOutside(dir, absolute && !c.evaluator.relative)
			c.addSearchDir(dir, at == 1)
		}
	}
}

// scanFindRoot scans a call of rootutils.setup_root or similar, which puts the
// project's root on sys.path and reads its .env.
func (c *pyCallScanner) scanFindRoot(open int) {
	markers := slices.Clone(rootMarkers)
	for _, a := range c.file.arguments(open) {
		for _, t := range c.file.tokens[a.from:a.to] {
			if t.kind == pyString && t.text != "" && filepath.Base(t.text) == t.text {
				markers = append(markers, t.text)
			}
		}
	}
	why := "looked for by " + c.displayName(c.file.path)
	for _, dir := range c.upToTop(filepath.Dir(c.file.path)) {
		for _, name := range markers {
			if name != ".git" {
				c.Log.addIfExists(filepath.Join(dir, name), why)
			}
		}
	}
	c.Log.needsRepoRoot = c.Log.needsRepoRoot || slices.Contains(markers, ".git")
	c.Log.addDotenv(filepath.Dir(c.file.path), why)
	c.searchAbove()
}

// searchAbove adds all parent directories of a source in the project to
// sys.path, because the program computes one of them.
func (c *pyCallScanner) searchAbove() {
	for _, dir := range c.upToTop(filepath.Dir(c.file.path)) {
		c.addSearchDir(dir, false)
	}
}

func (c *pyCallScanner) scanCall(name string, begin, open int) {
	args := c.file.arguments(open)
	_, last, method := cutLast(name)
	if c.file.at(begin - 1).is(".") {
		method = true
	}
	first := func() []string {
		if len(args) == 0 {
			return nil
		}
		return c.evalArg(args[0])
	}
	why := "opened by " + c.displayName(c.file.path)
	switch last {
	case "import_module", "__import__":
		c.scanImportModule(args)
		return
	case "iter_modules", "walk_packages":
		c.addAllModules(filepath.Dir(c.file.path), "found by "+c.displayName(c.file.path))
		return
	case "run_module":
		for _, m := range first() {
			c.runModule(m, "run by "+c.displayName(c.file.path))
		}
		return
	case "run_path", "spec_from_file_location", "SourceFileLoader":
		for _, a := range args {
			for _, s := range c.evalArg(a) {
				if path, absolute := c.resolve(s, c.cwd); strings.HasSuffix(s, ".py") && c.followFile(path, absolute && !c.evaluator.relative) {
					c.Log.addSource(c.abs(s), "run by "+c.displayName(c.file.path))
					c.scanModule(c.abs(s))
				}
			}
		}
		return
	case "main", "initialize": // hydra.main(config_path="conf")
		c.scanHydra(name, args, why)
		return
	case "get_data", "resource_filename", "resource_string", "resource_stream", "resource_listdir", "read_binary", "open_text", "open_binary", "path":
		c.addResource(args, why)
		return
	case "add_argument", "option", "Option", "Argument":
		c.scanOption(args, why)
		return
	case "open":
		c.scanOpenCall(args, begin, open, method, why)
		return
	case "read_text", "read_bytes", "iterdir":
		if last == "read_text" && c.addResource(args, why) {
			return
		}
		if paths := c.evaluator.receiver(c.file, open); len(paths) > 0 {
			c.noteAccess(paths, reads, why)
			if last == "iterdir" && c.abs(paths[0]) == c.Base {
				c.noteBaseListed(open, false)
			}
		} else {
			c.notePartialReceiver(open, reads, why)
		}
	case "listdir", "scandir", "walk":
		if dirs := first(); len(args) == 0 && strings.HasPrefix(name, "os.") || len(dirs) > 0 && c.abs(dirs[0]) == c.Base {
			c.noteBaseListed(open, last == "walk")
		}
	case "connect", "create_engine":
		c.noteDatabase(args, why)
	case "to_sql", "commit":
		c.Log.writesSQL = true
	case "glob", "rglob":
		matching := func() []string {
			return combine(c.evaluator.receiver(c.file, open), first(), func(d, pattern string) string {
				if last == "rglob" {
					d = pyJoin(d, "**")
				}
				return pyJoin(d, pattern)
			})
		}
		if paths := matching(); len(paths) > 0 {
			c.noteAccess(paths, reads, why)
			return
		}
		if given := c.evaluator.patternsOf(matching, true); !slices.ContainsFunc(given, matchesAnything) {
			c.notePattern(given, reads, why)
		}
	case "exists", "isfile", "is_file", "isdir", "is_dir":
		c.noteExistenceTest(append(first(), c.evaluator.receiver(c.file, open)...), open)
		return
	case "mkdir", "makedirs":
		c.noteMadeDirs(append(first(), c.evaluator.receiver(c.file, open)...), args)
	case "write_text", "write_bytes", "touch", "unlink":
		if paths := c.evaluator.receiver(c.file, open); len(paths) > 0 {
			c.noteAccess(paths, writes, why)
		} else {
			c.Log.hiddenWrites = !c.noteOutputs(c.evaluator.patternsOf(func() []string { return c.evaluator.receiver(c.file, open) }, true)) || c.Log.hiddenWrites
		}
	case "copy", "copyfile", "copy2", "copytree", "move":
		if len(args) > 1 {
			c.noteAccess(first(), reads, why)
			if last == "copytree" {
				c.noteMadeDirs(c.evalArg(args[1]), args)
			}
			c.noteAccess(c.evalArg(args[1]), writes, why)
		}
		return
	}
	if slices.Contains(pyRuns, last) && (strings.HasPrefix(name, "subprocess.") || strings.HasPrefix(name, "os.") || strings.HasPrefix(name, "asyncio.") || c.file.aliases[name].module == "subprocess") {
		c.scanSubprocess(args)
		return
	}
	how := accessOf(last)
	if c.InPlace && (strings.HasSuffix(last, "File") || last == "Dataset") && modeOf(c.file, args, 1) != "" { // h5py.File(path, "r")
		c.scanOpenCall(args, begin, open, false, why)
		return
	}
	if how == writes || hasWord(last, writingVerb) {
		c.noteWritingCall(last, args)
	}
	if how == neither {
		c.addPassedDirs(name, args, why)
		return
	}
	for i, a := range args {
		paths := c.evalArg(a)
		switch c.noteAccess(paths, how, why); {
		case len(paths) > 0 || i > 0:
		case how == reads:
			c.notePartialArg(a, how, why)
		default:
			c.notePattern(c.evaluator.patternsOf(func() []string { return c.evalArg(a) }, false), how, why)
		}
	}
}

// scanOpenCall scans a call of open, as a function or a method of paths. The
// mode says whether it reads or writes.
func (c *pyCallScanner) scanOpenCall(args []pyRange, begin, open int, method bool, why string) {
	at := 1
	paths := []string(nil)
	if method && !slices.Contains([]string{"io", "codecs", "gzip", "bz2", "lzma", "Image", "os", "tarfile", "h5py", "rasterio", "wave", "shelve", "np"}, c.file.at(begin).text) {
		at = 0
		paths = c.evaluator.receiver(c.file, open)
	} else if len(args) > 0 {
		paths = c.evalArg(args[0])
	}
	how := reads
	if strings.ContainsAny(modeOf(c.file, args, at), "wax+") || hasWriteFlag(c.file, args) {
		how = writes
	}
	if how == writes && strings.ContainsAny(modeOf(c.file, args, at), "ar") {
		for _, path := range paths {
			c.Log.updated = append(c.Log.updated, c.abs(path))
		}
	}
	c.noteAccess(paths, how, why)
	if len(paths) == 0 && at == 1 && len(args) > 0 {
		c.notePartialArg(args[0], how, why)
	} else if len(paths) == 0 {
		c.notePartialReceiver(open, how, why)
	}
}

// hasWriteFlag reports whether the arguments name a flag with which os.open writes.
func hasWriteFlag(f *pyFile, args []pyRange) bool {
	for _, a := range args {
		for i := a.from; i < a.to; i++ {
			if t := f.at(i); t.isName("O_WRONLY") || t.isName("O_RDWR") {
				return true
			}
		}
	}
	return false
}

// scanImportModule scans a call of import_module whose argument is known, or
// begins with a known package.
func (c *pyCallScanner) scanImportModule(args []pyRange) {
	if len(args) == 0 {
		return
	}
	a := args[0]
	names := c.evalArg(a)
	for _, name := range names {
		level := len(name) - len(strings.TrimLeft(name, "."))
		c.followImport(c.file, pyImport{level: level, module: name[level:]})
	}
	if len(names) > 0 {
		return
	}
	prefix := ""
	switch t := c.file.at(a.from); {
	case t.kind == pyString:
		prefix = t.text
	case len(t.parts) > 0:
		prefix = t.parts[0]
		if prefix == "" && (t.parts[1] == "__name__" || t.parts[1] == "__package__") {
			prefix = "."
		}
	case t.isName("__name__") || t.isName("__package__"):
		prefix = "."
	}
	why := "found by " + c.displayName(c.file.path)
	pkg, ok := strings.CutSuffix(prefix, ".")
	switch {
	case !ok:
	case strings.Trim(pkg, ".") == "":
		c.addAllModules(filepath.Dir(c.file.path), why)
	default:
		_, below := c.findModule(c.paths, pkg)
		c.followImport(c.file, pyImport{module: pkg})
		for _, dir := range below {
			c.addAllModules(dir, why)
		}
	}
}

// scanOption scans the declaration of a command-line option whose default is a
// file to read or write.
func (c *pyCallScanner) scanOption(args []pyRange, why string) {
	how := neither
	for i, a := range args {
		if t := c.file.at(a.from); a.name == "" && t.kind == pyString && i < 3 {
			switch {
			case slices.Contains(c.givenOptions, t.text):
				return // the command overrides the default
			case isOutputOption(t.text):
				how = writes
			case isInputOption(t.text):
				how = reads
			}
		}
	}
	for _, a := range args {
		if how != neither && a.name == "default" {
			c.noteAccess(c.evalArg(a), how, why)
		}
	}
}

// scanSubprocess scans a command that the program starts.
func (c *pyCallScanner) scanSubprocess(args []pyRange) {
	if len(args) == 0 {
		return
	}
	cwd := c.cwd
	for _, a := range args {
		if a.name == "cwd" {
			for _, s := range c.evalArg(a) {
				cwd = c.abs(s)
			}
		}
	}
	why := "run by " + c.displayName(c.file.path)
	if !c.file.at(args[0].from).is("[") {
		for _, s := range c.evalArg(args[0]) {
			c.scanSubprocessOnce(cwd, []string{"sh", "-c", s}, func() { scanShell(c.Finder, s, cwd, "", why, nil) })
		}
		return
	}
	var words []string
	for _, a := range c.file.arguments(args[0].from) {
		v := c.evalArg(a)
		switch name, _ := c.file.dotted(a.from); {
		case name == "sys.executable":
			words = append(words, "python3")
		case len(v) > 0:
			words = append(words, v[0])
		default:
			words = append(words, "")
		}
	}
	c.scanSubprocessOnce(cwd, words, func() { c.scanCommand(words, cwd, nil, why) })
}

// scanSubprocessOnce calls scan unless the module was seen to start that command. A package that starts itself with
// `python -m` or `-c` in two places would otherwise take 2^maxNested scans.
func (c *pyCallScanner) scanSubprocessOnce(cwd string, words []string, scan func()) {
	if !isDir(cwd) {
		cwd = "" // a relative one grows at each level
	}
	key := strings.Join(append([]string{"subprocess", cwd, c.file.path}, words...), "\x00")
	if !c.scanned[key] {
		c.scanned[key] = true
		scan()
	}
}

// scanHydra scans a call of hydra.main or initialize for the configuration
// directory.
func (c *pyCallScanner) scanHydra(name string, args []pyRange, why string) {
	var dirs []string
	names := []string{"config"}
	for i, a := range args {
		first := a.name == "" && strings.HasPrefix(name, "hydra.")
		switch {
		case a.name == "config_path" || first && i == 0:
			dirs = c.evalArg(a)
		case a.name == "config_name" || first && i == 1:
			names = c.evalArg(a)
		}
	}
	for _, text := range dirs {
		dir, _ := c.resolve(text, filepath.Dir(c.file.path))
		if dir == c.Base || c.isTop(dir) {
			c.addNamedSettings(dir, strings.Join(slices.Concat(names, c.words), " "), why)
			continue
		}
		c.Log.addData(dir, why)
		for _, file := range settingsBelow(dir) {
			c.scanSettings(file)
		}
	}
}

// addResource adds a file inside a package: get_data("package", "data/x.csv").
func (c *pyCallScanner) addResource(args []pyRange, why string) bool {
	if len(args) < 2 || args[0].name != "" {
		return false
	}
	paths := combine(c.evaluator.packageDirs(c.file, args[0], 0), c.evalArg(args[1]), pyJoin)
	c.noteAccess(paths, reads, why)
	return len(paths) > 0
}

// addListedDir records a directory in a list or dictionary, {"small":
// "data/small"}, whose elements are not evaluated. A name without a slash is
// seldom a path.
func (c *pyCallScanner) addListedDir(text, why string) {
	if dir := c.abs(text); strings.Contains(text, "/") && c.candidatePath(text, c.cwd) != "" && isDir(dir) && !c.looksLikeOutput(dir) {
		c.Log.addPossible(dir, why)
	}
}

// addPassedDirs records directories that are passed to a function of the
// project, since what it does with them is not followed.
func (c *pyCallScanner) addPassedDirs(name string, args []pyRange, why string) {
	head, _, _ := strings.Cut(name, ".")
	_, last, _ := cutLast(name)
	if m, imported := c.file.aliases[head]; !c.file.defined[last] && (!imported || len(c.resolveImport(c.file, m)) == 0) {
		return
	}
	for _, a := range args {
		for _, s := range c.evalArg(a) {
			if s != "" && isDir(c.abs(s)) && !c.looksLikeOutput(c.abs(s)) && c.abs(s) != c.Base {
				c.Log.addPossible(c.abs(s), why)
			}
		}
	}
}

// mentionPath records what a string may name, relative to the working directory
// or to the program.
func (c *pyCallScanner) mentionPath(text string) {
	why := "named by " + c.displayName(c.file.path)
	for _, dir := range []string{c.cwd, filepath.Dir(c.file.path)} {
		c.Log.mention(text, dir, why)
		if file := c.Log.mentionFile(text, dir, why); file != "" {
			c.scanData(file)
		}
	}
}

// noteAccess records what the program does with a path. A pattern stands for
// the files that it matches.
func (c *pyCallScanner) noteAccess(paths []string, how access, why string) {
	for _, s := range paths {
		switch {
		case s == "" || len(s) > maxPath || strings.ContainsAny(s, "\n\x00"):
		case how == writes:
			c.Log.noteWrite(c.abs(s))
		default:
			before := c.Log.absolute
			c.Log.absolute = before || filepath.IsAbs(s) && !c.evaluator.relative && !c.inside(filepath.Clean(s))
			c.Log.addData(c.abs(s), why)
			c.Log.absolute = before
			if extensionOf(s) == "py" {
				c.scanModule(c.abs(s))
			} else {
				c.scanData(c.abs(s))
			}
		}
	}
}

// noteWritingCall records every argument of a call as a possible output. write
// and dump usually get an open file and the content instead of a path.
func (c *pyCallScanner) noteWritingCall(name string, args []pyRange) {
	known := len(args) == 0 || name == "write" || name == "writer" || strings.HasPrefix(name, "dump")
	for _, a := range args {
		if name != "write" || len(args) > 1 {
			known = c.noteOutputs(c.evaluator.patternsOf(func() []string { return c.evalArg(a) }, true)) || known
		}
	}
	c.Log.hiddenWrites = c.Log.hiddenWrites || !known
}

// noteExistenceTest records paths whose existence a program tests, in the call
// whose bracket is token open.
func (c *pyCallScanner) noteExistenceTest(paths []string, open int) {
	begin := open
	for ; c.file.at(begin-1).kind != pyNewline && open-begin < maxTokens; begin-- {
		c.Log.needsRepoRoot = c.Log.needsRepoRoot || len(paths) == 0 && c.file.at(begin).kind == pyString && c.file.at(begin).text == ".git"
	}
	for _, a := range c.file.arguments(open) {
		c.Log.needsRepoRoot = c.Log.needsRepoRoot || slices.ContainsFunc(c.file.tokens[a.from:a.to], func(t pyToken) bool { return t.kind == pyString && t.text == ".git" })
	}
	end := open
	if c.file.at(begin).isName("if") && c.file.at(begin+1).isName("not") {
		for end < len(c.file.tokens) && (c.file.at(end-1).kind != pyNewline || c.file.at(end).indent > c.file.at(begin).indent) {
			end++
		}
	}
	for _, s := range paths {
		if c.Log.tested[c.abs(s)] = true; end > open {
			c.Log.guards[c.abs(s)] = tokenRange{c.file.path, open, end}
		}
	}
}

// noteDatabase scans a call that may open a database in a file, by its path or
// its URL.
func (c *pyCallScanner) noteDatabase(args []pyRange, why string) {
	if len(args) == 0 {
		return
	}
	for _, s := range c.evaluator.patternsOf(func() []string { return c.evalArg(args[0]) }, true) {
		s, _, _ = strings.Cut(strings.TrimPrefix(strings.TrimPrefix(s, "file:"), "sqlite:///"), "?")
		if path, absolute := c.resolve(s, c.cwd); (c.inside(path) || c.InPlace || absolute && !c.evaluator.relative) && isFile(path) {
			c.Log.databases[path] = why
			if c.inside(path) && !c.InPlace && !c.looksLikeOutput(path) {
				c.Log.mentioned[path] = why
			}
		}
	}
}

// noteMadeDirs records directories that must not exist yet, unless the call has
// exist_ok.
func (c *pyCallScanner) noteMadeDirs(dirs []string, args []pyRange) {
	for _, a := range args {
		if strings.HasSuffix(a.name, "exist_ok") && !c.file.at(a.from).isName("False") {
			return
		}
	}
	for _, s := range dirs {
		c.Log.made[c.abs(s)] = true
	}
}

// noteBaseListed records that a program lists the working directory,
// recursively if deep is set. The suffixes that the function tests for say
// which files it wants, even if git ignores them.
func (c *pyCallScanner) noteBaseListed(open int, deep bool) {
	why, below := "listed by "+c.displayName(c.file.path), "/"
	if deep {
		below = "/**/"
	}
	tested, testing := false, false
	for i, t := range c.file.tokens[open:min(open+maxTokens, len(c.file.tokens))] {
		testing = testing && t.kind != pyNewline || t.kind == pyName && slices.Contains([]string{"endswith", "suffix", "splitext", "fnmatch"}, t.text)
		if ending := strings.TrimPrefix(t.text, "*"); testing && t.kind == pyString && c.file.scopes[open+i] == c.file.scopes[open] && len(ending) > 1 && filepath.Ext(ending) == ending {
			c.Log.inputPatterns[c.Base+below+"*"+ending], tested = why, true
		}
	}
	if !tested || !c.InPlace {
		c.Log.addDirectory(c.Base, why)
	}
}

// notePartialArg records an argument whose value is only partly known before
// the program runs: f"data/{name}.txt" is data/*.txt.
func (c *pyCallScanner) notePartialArg(a pyRange, how access, why string) {
	c.notePartialPath(func() []string { return c.evalArg(a) }, how, why)
}

// notePartialReceiver is notePartialArg for the path whose method is called.
func (c *pyCallScanner) notePartialReceiver(open int, how access, why string) {
	c.notePartialPath(func() []string { return c.evaluator.receiver(c.file, open) }, how, why)
}

func (c *pyCallScanner) notePartialPath(eval func() []string, how access, why string) {
	patterns, given := c.evaluator.patternsOf(eval, false), c.evaluator.patternsOf(eval, true)
	if how == writes {
		c.notePattern(patterns, how, why)
		c.Log.hiddenWrites = !c.noteOutputs(given) || c.Log.hiddenWrites
		return
	}
	if len(given) > 0 && !slices.ContainsFunc(given, matchesAnything) {
		patterns = slices.DeleteFunc(patterns, matchesAnything)
	}
	c.notePattern(slices.Concat(patterns, given), how, why)
	for _, s := range given {
		if path, absolute := c.resolve(s, c.cwd); s != "" && !strings.Contains(s, "*") && (c.inside(path) || c.InPlace || absolute && !c.evaluator.relative) {
			c.Log.addProbable(path, why)
			c.scanData(path)
		}
	}
}

// noteOutputs records patterns of outputs, and reports whether all their
// directories are known.
func (c *pyCallScanner) noteOutputs(patterns []string) bool {
	known := len(patterns) > 0
	for _, s := range patterns {
		known = s != "" && c.Log.noteOutput(s, c.cwd) && known
	}
	return known
}

// notePattern records files that are opened under computed names.
func (c *pyCallScanner) notePattern(patterns []string, how access, why string) {
	for _, s := range patterns {
		if !strings.Contains(s, "*") || strings.Trim(s, "*./") == "" || len(s) > maxPath {
			continue
		}
		if m := endingPattern.FindStringSubmatch(s); m != nil && how == reads {
			c.Log.endings[m[2]] = true
		}
		anything := matchesAnything(strings.TrimPrefix(s, filepath.Dir(c.Log.pos.path)+"/")) // f"{HERE}/{name}"
		s = c.abs(s)
		switch {
		case !c.inside(s) && !c.InPlace || len(c.Log.inputPatterns)+len(c.Log.unwatched) >= maxNamed:
		case how == writes:
			c.Log.filledDirs[filepath.Dir(s)] = true
			c.Log.addEmptyDir(filepath.Dir(s), writtenInto)
		case anything && c.InPlace && c.inside(s):
			c.Log.unwatched[s] = why
		case c.Log.inputPatterns[s] == "" && !anything:
			c.Log.inputPatterns[s] = why
		}
	}
}

// rootMarkers are the default files by which libraries recognize the root of a
// project.
var rootMarkers = []string{".project-root", ".here", "pyproject.toml", "setup.py", "setup.cfg"}

// Calls, by the last part of their name, and what they do with their path
// arguments. Only what is certainly read is an input: a file that the program
// writes is its result, and a mere mention decides nothing.
var (
	pyReads = []string{
		"read", "loadtxt", "genfromtxt", "fromfile", "imread", "fileConfig", "ImageFolder", "listdir", "scandir", "walk", "glob", "iglob",
		"from_pretrained", "from_file", "CDLL", "LoadLibrary", "memmap", "open_dataset", "load",
	}
	pyWrites = []string{
		"imwrite", "makedirs", "rmtree", "FileHandler",
		"RotatingFileHandler", "TimedRotatingFileHandler", "SummaryWriter", "CSVLogger", "VideoWriter",
	}
	pyKeywords = []string{"return", "in", "and", "or", "not", "yield", "with", "if", "else", "assert", "await", "for", "as", "from", "import"}
	pyRuns     = []string{"run", "call", "check_call", "check_output", "Popen", "system", "popen", "getoutput", "create_subprocess_exec", "create_subprocess_shell"}
)

var (
	writingSQL = lazyregexp.New(`(?i)^\s*(insert\s|update\s+\S+\s+set|delete\s+from|replace\s+into|(create|drop|alter)\s+(unique\s+)?(table|index|view))`)
	// writingVerb is in the names of other calls that may write what they are given.
	writingVerb = lazyregexp.New(`^(save|imsave|write|writer|export|store|download|logger)$`)
)

type access byte

const (
	neither access = iota
	reads
	writes
)

func accessOf(call string) access {
	switch {
	case slices.Contains(pyReads, call), strings.HasPrefix(call, "read_"), strings.HasPrefix(call, "load_"), strings.HasPrefix(call, "parse_"), strings.HasSuffix(call, "Dataset"):
		return reads
	case slices.Contains(pyWrites, call), strings.HasPrefix(call, "to_"), strings.HasPrefix(call, "save"), strings.HasPrefix(call, "write_"), strings.HasPrefix(call, "dump"):
		return writes
	}
	return neither
}

// modeOf returns the mode argument of a call, given by keyword or at position
// at, or "".
func modeOf(f *pyFile, args []pyRange, at int) string {
	for i, a := range args {
		if (i == at && a.name == "" || a.name == "mode") && f.at(a.from).kind == pyString {
			return f.at(a.from).text
		}
	}
	return ""
}
