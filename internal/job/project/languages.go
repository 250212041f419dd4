// SPDX-License-Identifier: Apache-2.0

package project

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// language describes how programs in it refer to other files: by string
// literals, relative to the source or to the working directory.
type language struct {
	comment string // starts a line comment
	// extensions are tried after a path.
	extensions []string
	// modules are the patterns of the file of a module; % is its name.
	modules []string
	// variables list more directories of modules.
	variables []string
	// transposes says that a quote after a name is an operator.
	transposes bool
}

var languages = map[string]language{
	"r":  {comment: "#"},
	"jl": {comment: "#", modules: []string{"%.jl", "src/%.jl"}, transposes: true},
	"js": {comment: "//", extensions: []string{".js", ".mjs", ".cjs", ".ts", ".json", "/index.js", "/index.ts"}, variables: []string{"NODE_PATH"}},
	"pl": {comment: "#", modules: []string{"%.pm", "lib/%.pm"}, variables: []string{"PERL5LIB"}},
	"m":  {comment: "%", modules: []string{"%.m"}, variables: []string{"MATLABPATH", "OCTAVE_PATH"}, transposes: true}, // MATLAB, Octave
	"c":  {comment: "//"},
}

func init() {
	for name, like := range map[string]string{
		"rmd": "r", "qmd": "r", "mjs": "js", "cjs": "js", "ts": "js", "pm": "pl",
		"cc": "c", "cpp": "c", "cxx": "c", "cu": "c", "h": "c", "hh": "c", "hpp": "c", "hxx": "c", "cuh": "c",
	} {
		languages[name] = languages[like]
	}
}

var (
	// writingCall matches functions that write the file that they are given:
	// write.csv, saveRDS.
	writingCall = lazyregexp.New(`(?i)(^|[.:_])(write|save|ggsave|dump|export|sink|pdf|png|mkdir|dir\.create|unlink)`)
	pathCall    = lazyregexp.New(`(?i)(path|here|join|resolve|paste|^c$)`)
	openingCall = lazyregexp.New(`(?i)(open|file|^$)`)
	writingMode = lazyregexp.New(`^(\+?>>?|[wa][bt]?\+?)(:.*)?$`)
	readingCall = lazyregexp.New(`(?i)(read|load|open|scan)`)
	listingCall = lazyregexp.New(`(?i)(list|dir|glob|walk)`)
	// ownDirPrefix matches the start of a path that is built from the source's
	// directory: "$Bin/../lib".
	ownDirPrefix = lazyregexp.New(`^\$\{?[\w:]+\}?/|^/`)
	angleHeader  = lazyregexp.New(`(?m)^([ \t]*#[ \t]*include[ \t]*)<([^>\n]+)>`)
)

// tokenize splits a source into names, strings and punctuation. Strings keep
// their opening quote.
func (l language) tokenize(text string) []string {
	var out []string
	for i := 0; i < len(text); {
		c := text[i]
		switch {
		case strings.HasPrefix(text[i:], l.comment):
			for i < len(text) && text[i] != '\n' {
				i++
			}
		case strings.HasPrefix(text[i:], "/*") && l.comment == "//":
			end := strings.Index(text[i:], "*/")
			if end < 0 {
				return out
			}
			i += end + 2
		case l.transposes && c == '\'' && i > 0 && (nameByte(text[i-1]) || strings.IndexByte(")].'", text[i-1]) >= 0):
			i++
		case c == '"' || c == '\'' || c == '`':
			end := i + 1
			for end < len(text) && text[end] != c && (text[end] != '\n' || c == '`' && l.comment == "//") {
				if text[end] == '\\' {
					end++
				}
				end++
			}
			out = append(out, text[i:min(end, len(text))])
			i = end + 1
		case nameByte(c):
			begin := i
			for i < len(text) && (nameByte(text[i]) || text[i] == '.' || strings.HasPrefix(text[i:], "::")) {
				if text[i] == ':' {
					i++
				}
				i++
			}
			out = append(out, text[begin:i])
		case c == ' ' || c == '\t' || c == '\n' || c == '\r':
			i++
		default:
			out = append(out, string(c))
			i++
		}
	}
	return out
}

func nameByte(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

func quoted(w string) (string, bool) {
	if w == "" || strings.IndexByte("\"'`", w[0]) < 0 {
		return "", false
	}
	return w[1:], true
}

// sourceScanner scans one source file in one of the languages.
type sourceScanner struct {
	*Finder
	language
	path, cwd  string
	searchDirs []string // that its paths may be relative to
}

// scanSource scans a program in one of the languages.
func scanSource(f *Finder, src []byte, path, kind, cwd string) {
	l, ok := languages[kind]
	if !ok || src == nil || f.Log.full() {
		return
	}
	s := sourceScanner{Finder: f, language: l, path: path, cwd: cwd, searchDirs: []string{filepath.Dir(path), cwd}}
	if target := f.followLink(path); target != path {
		s.searchDirs = slices.Insert(s.searchDirs, 0, filepath.Dir(target))
	}
	f.Log.hiddenWrites = true
	slices.Sort(f.moduleDirs)
	f.moduleDirs = slices.Compact(f.moduleDirs)
	if len(l.variables) > 0 {
		s.searchDirs = slices.Concat(s.searchDirs, f.moduleDirs, f.includes)
	}
	text := string(src)
	if l.comment == languages["c"].comment {
		s.searchDirs = append(append(s.searchDirs, f.includes...), filepath.Join(cwd, "include"))
		text = angleHeader.ReplaceAllString(text, `$1"$2"`)
	}
	if slices.Contains(l.extensions, ".js") { // package.json tells modules from scripts
		for _, dir := range f.upToTop(filepath.Dir(path)) {
			f.Log.addIfExists(filepath.Join(dir, "package.json"), "read by node")
		}
	}
	defer func(at position) { f.Log.pos = at }(f.Log.pos)
	words := l.tokenize(text)
	calls := []string{} // the calls that are open
	for i := 0; i < len(words); i++ {
		f.Log.pos = position{path: path, token: i}
		first, isText := quoted(words[i])
		switch {
		case words[i] == "(":
			calls = append(calls, words[max(i-1, 0)])
		case words[i] == ")":
			calls = calls[:max(len(calls)-1, 0)]
		case !isText:
			s.followModule(words[i])
		case i > 0 && words[i-1] == "lib", len(calls) > 0 && calls[len(calls)-1] == "addpath": // of Perl and MATLAB
			s.addModuleDir(first)
		case slices.Contains(l.extensions, ".js") && isImport(words[:i]) && !strings.HasPrefix(first, ".") && !filepath.IsAbs(first):
			s.addNodePackage(first, path)
			for _, dir := range f.moduleDirs {
				s.scanString(filepath.Join(dir, first), "require")
			}
			s.scanString(first, "require")
		default: // file.path and joinpath make one path of "data", "x.csv"
			parts := []string{first}
			for i+2 < len(words) && words[i+1] == "," {
				part, ok := quoted(words[i+2])
				if !ok {
					break
				}
				parts = append(parts, part)
				i += 2
			}
			s.scanStrings(parts, calls)
		}
	}
}

// isImport reports whether a string that follows the words names a module of
// JavaScript.
func isImport(words []string) bool {
	n := len(words)
	return n > 0 && (words[n-1] == "from" || words[n-1] == "import") || n > 1 && words[n-1] == "(" && (words[n-2] == "require" || words[n-2] == "import")
}

// addModuleDir adds a directory to the search path, also for sources that are
// scanned later.
func (s *sourceScanner) addModuleDir(text string) {
	dirs := s.ownSearchPath(text, s.cwd)
	if rest := ownDirPrefix.ReplaceAllString(text, ""); strings.HasPrefix(text, "$") {
		dirs = s.ownSearchPath(rest, s.searchDirs[0])
	}
	s.searchDirs, s.moduleDirs = append(s.searchDirs, dirs...), append(s.moduleDirs, dirs...)
}

// followModule follows a name that stands for a file.
func (s *sourceScanner) followModule(name string) {
	for _, place := range s.searchDirs {
		for _, form := range s.modules {
			file := filepath.Join(place, strings.ReplaceAll(form, "%", strings.ReplaceAll(name, "::", "/")))
			if s.listDir(filepath.Dir(file)).names[filepath.Base(file)] {
				s.followSource(file, s.path, s.cwd)
			}
		}
	}
}

// scanStrings looks for the files named by adjacent string arguments. calls are
// the enclosing calls.
func (s *sourceScanner) scanStrings(parts, calls []string) {
	call := ""
	for _, c := range slices.Backward(calls) {
		if call = c; !pathCall.MatchString(c) {
			break
		}
	}
	whole := path.Join(parts...)
	if writingCall.MatchString(call) || openingCall.MatchString(call) && slices.ContainsFunc(parts, writingMode.MatchString) {
		for _, part := range append(parts, whole) {
			if s.Log.noteWrite(filepath.Join(s.cwd, ownDirPrefix.ReplaceAllString(part, ""))); filepath.IsAbs(part) {
				s.Log.noteWrite(filepath.Clean(part))
			}
		}
		return
	}
	if len(parts) > 1 && s.scanString(whole, call) {
		return
	}
	for _, part := range parts {
		s.scanString(part, call)
	}
}

// scanString looks for the file that a string names, and reports whether there
// is one.
func (s *sourceScanner) scanString(text, call string) bool {
	if len(text) > maxPath || strings.ContainsAny(text, "\n\x00") {
		return false
	}
	extensions := []string{""}
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "/") { // otherwise it is a package in node_modules
		extensions = append(extensions, s.extensions...)
	}
	relative := ownDirPrefix.ReplaceAllString(text, "")
	if relative == "" {
		return false
	}
	for _, place := range s.searchDirs {
		for _, extension := range extensions {
			if s.scanPath(relative+extension, place, call) {
				return true
			}
		}
		s.Log.mention(relative, place, "named by "+s.displayName(s.path))
	}
	return filepath.IsAbs(s.expandHome(text)) && slices.ContainsFunc(extensions, func(extension string) bool { return s.scanPath(text+extension, s.cwd, call) })
}

// scanPath adds what text names relative to dir, and reports whether it exists.
func (s *sourceScanner) scanPath(text, dir, call string) bool {
	file, absolute := s.resolve(text, dir)
	why := "opened by " + s.displayName(s.path)
	_, source := languages[extensionOf(file)]
	switch {
	case source && s.followFile(file, absolute):
		return s.followSource(file, s.path, s.cwd)
	case !s.inside(file):
		if (absolute || s.InPlace) && (readingCall.MatchString(call) || call == "require") && isFile(file) {
			s.Log.addOutside(file, why)
			return true
		}
	case s.InPlace && call == "": // it may be the name of a result
		if isFile(file) {
			s.Log.addPossible(file, "named by "+s.displayName(s.path))
		}
	case isFile(file), isDir(file) && listingCall.MatchString(call):
		s.Log.addData(file, why)
		s.scanProgram(file, s.cwd, nil, nil)
		return true
	}
	return false
}

// followSource adds a source that another one loads, and scans it.
func (s *sourceScanner) followSource(path, by, cwd string) bool {
	if !s.follows(path) || !isFile(path) {
		return false
	}
	if path != by {
		s.Log.addSource(path, "loaded by "+s.displayName(by))
		s.scanProgram(path, cwd, nil, nil)
	}
	return true
}

// addNodePackage adds the node_modules in which a source finds a package.
func (s *sourceScanner) addNodePackage(name, source string) {
	parts := strings.Split(name, "/")
	if parts[0] == "dotenv" {
		s.Log.addDotenv(s.Base, "loaded by "+s.displayName(source))
	}
	if parts[0] == "" || strings.HasPrefix(name, ".") {
		return
	}
	if path := findUpwards(filepath.Dir(source), filepath.Join("node_modules", parts[0])); path != "" {
		s.addEnvironment(filepath.Dir(path), "has packages of "+s.displayName(source), false)
	}
}
