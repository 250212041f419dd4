// SPDX-License-Identifier: Apache-2.0

package shellscript

import (
	"cmp"
	"runtime"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// waitFunction takes "all" or "ended", and the status to return if none of those commands in the background has failed.
// A third argument, "exit", ends the script with that.
const (
	waitFunction   = "volley_wait"
	waitDefinition = `volley_jobs=; volley_wait() { volley_which=$1; volley_status=$2; volley_leave=${3:-return}; ` +
		`eval "set -- $volley_jobs"; volley_jobs=; ` +
		`for volley_pid in "$@"; do if [ "$volley_which" = all ] || ! kill -0 "$volley_pid" 2>/dev/null; then wait "$volley_pid" || ` +
		`{ volley_status=$?; echo "` + NotePrefix + `a command in the background has failed with exit status $volley_status" >&2; }; fi; done; ` +
		`[ "$volley_which" = ended ] || wait; "$volley_leave" "$volley_status"; }; `
)

// NotePrefix begins the line with which a check says, on standard error, what has failed.
const NotePrefix = "[volley] "

var (
	killRE = lazyregexp.New(`\b(p?kill|killall)\b`)
	// managesJobsRE matches a script that may end its background commands on purpose.
	managesJobsRE = lazyregexp.New(`\b(p?kill|killall|disown)\b`)
)

// successfulExits has the commands that may end a script with success, and their statuses.
var successfulExits = map[string]string{"exit 0": "0", "exit": "$?", "exit $?": "$?"}

// isEndOfScript takes a condition of `trap`.
func isEndOfScript(word string) bool { return word == "EXIT" || word == "0" || word == "ERR" }

// edit replaces a range of a script's bytes.
type edit struct {
	from, to int
	text     string
}

func insertion(at int, text string) edit { return edit{at, at, text} }

// WithChecks rewrites a script that WithErrexit has marked, as the package's comment says. A script with only its `set -e`
// learns to name the command that ends it. Any other text is returned as it is.
func WithChecks(text string) string {
	r := rules{excuses: strings.Contains(text, excusesMark)}
	r.checks = r.excuses || strings.Contains(text, checksMark)
	r.names = strings.HasPrefix(text[len(leadingCommentsRE.FindString(text)):], Errexit)
	if !r.checks && !r.names {
		return text
	}
	file, err := parse(text)
	if err != nil {
		return text // the shell will say what is wrong
	}
	edits := planChecks(text, file, r)
	slices.SortStableFunc(edits, func(a, b edit) int { return cmp.Compare(a.from, b.from) })
	var checked strings.Builder
	done := 0
	for _, e := range edits {
		checked.WriteString(text[done:e.from] + e.text)
		done = e.to
	}
	checked.WriteString(text[done:])
	if _, err := parse(checked.String()); err != nil {
		return text
	}
	return checked.String()
}

func planChecks(text string, file *syntax.File, r rules) []edit {
	edits := planStatements(text, file, r)
	if !r.checks {
		return edits
	}
	if more := planBackgroundChecks(text, file); more != nil { // its first and last edits enclose all others
		return slices.Concat(more[:1], edits, more[1:])
	}
	return edits
}

// planBackgroundChecks notes the commands that the script's own shell puts into the background, and asks for their statuses.
func planBackgroundChecks(text string, file *syntax.File) (edits []edit) {
	if !hasBackground(file) || managesJobsRE.MatchString(text) {
		return nil
	}
	otherWaits := 0
	for n := range syntax.Preorder(file) {
		if programOf(n) == "wait" {
			otherWaits++
		}
		if programOf(n) == "trap" && !slices.ContainsFunc(wordsOf(n), isEndOfScript) { // it may interrupt `wait`
			return nil
		}
	}
	which := "ended" // the runner waits for the others, and can tell a server from work
	if runtime.GOOS != "linux" && endsInBackground(text, file.Stmts, func([]string) bool { return false }) {
		which = "all"
	}
	startsAny := false
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.Subshell, *syntax.CmdSubst, *syntax.ProcSubst, *syntax.FuncDecl:
			return false
		case *syntax.Stmt:
			if n.Background {
				startsAny = true
				edits = append(edits, insertion(int(n.Semicolon.Offset())+1, ` volley_jobs="$volley_jobs $!";`))
			}
			return !n.Background && !isPipe(n.Cmd)
		case *syntax.CallExpr:
			if slices.Equal(wordsOf(n), []string{"wait"}) {
				otherWaits--
				edits = append(edits, edit{int(n.Args[0].Pos().Offset()), int(n.Args[0].End().Offset()), waitFunction + " all 0"})
			}
			if status, ok := successfulExits[sourceOf(text, n)]; ok {
				edits = append(edits, edit{int(n.Pos().Offset()), int(n.End().Offset()), waitFunction + " " + which + " " + status + " exit"})
			}
		}
		return true
	})
	if !startsAny || otherWaits > 0 {
		return nil
	}
	definition := insertion(len(leadingCommentsRE.FindString(text)), waitDefinition)
	return slices.Concat([]edit{definition}, edits, []edit{insertion(len(text), "\n\n"+waitFunction+" "+which+" $?")})
}
