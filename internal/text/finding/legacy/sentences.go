// SPDX-License-Identifier: Apache-2.0

package legacy

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	separator = "; "
	restarted = "the warm program was started again: "
)

// phrases gives a sentence the kind of the first row that it matches. A row has a beginning, or words from anywhere.
var phrases = []struct {
	kind             *finding.Kind
	beginning, words string
}{
	{kind: finding.InputChanged, words: changedInput},
	{kind: finding.ProgramRestarted, beginning: restarted},
	{kind: finding.GPUUnused, beginning: "unused GPU: "},
	{kind: finding.GPUHidden, beginning: "hidden GPU: "},
	{kind: finding.GPUBusy, beginning: "busy GPU: "},
	{kind: finding.MetricChangeNotApplied, beginning: "metric.pattern: its change is not applied: "},
	{kind: finding.MetricPatternFailed, beginning: "metric.pattern: "},
	{kind: finding.MetricFilesUnclear, beginning: "metric files: "},
	{kind: finding.PrintedMetricUnclear, beginning: "printed metric: "},
	{kind: finding.StopWithoutMetric, beginning: "stop needs the metric"},
	{kind: finding.OutputsMatchNothing, beginning: "no output was kept"},
	{kind: finding.OutputsNotCopied, beginning: "the node has left the copy to outputs.to for "},
	{kind: finding.RanksNeverCommitted, beginning: "the ranks wrote files but never committed: "},
	{kind: finding.RankOutputsMissing, beginning: "the outputs lack files that other ranks "},
	{kind: finding.NodeOutputsMissing, beginning: "the outputs lack "},
	{kind: finding.NodeOutputsDiffer, words: "the outputs have those of"},
	{kind: finding.RankCheckpointsMissing, words: "lack those of other ranks"},
	{kind: finding.NodeCheckpointsDiffer, words: "checkpoints have those of"},
	{kind: finding.DiskFullDuringTask, beginning: "something else filled the node's disk"},
	{kind: finding.RecordsSkipped, beginning: "every record of this run failed and was skipped"},
	{kind: finding.RecordsSkipped, words: " records of this run after failures"},
	{kind: finding.FilesCutAtLimit, words: " are left out, since the job would have more than "},
	{kind: finding.InputInDoubt, words: " ran, and has changed; if tasks read it, add `reuse: "},
	{kind: finding.CountsAsOutput, words: "; if tasks read it, add `reuse: "},
}

// ReadSentence returns the finding whose text is all of the sentence. It is never a hint, whatever the table says of
// its kind, so a job's rules make the same of it in every version.
func ReadSentence(sentence string) *volleyv1.Finding {
	kind := findKind(sentence)
	f := kind.NewWithRemedy("", sentence, "", readValues(kind, sentence)...)
	if f.GetSeverity() == finding.Info {
		f.Severity = finding.Warning
	}
	return f
}

func findKind(sentence string) *finding.Kind {
	for _, p := range phrases {
		if strings.HasPrefix(sentence, p.beginning) && strings.Contains(sentence, p.words) {
			return p.kind
		}
	}
	return finding.Unnamed
}

// readValues returns the values that decisions or remedies need, as pairs.
func readValues(kind *finding.Kind, sentence string) []string {
	switch kind {
	case finding.ProgramRestarted:
		return []string{"ending", strings.TrimPrefix(sentence, restarted), "repeats_records", strconv.FormatBool(strings.Contains(sentence, "tried in a new process"))}
	case finding.DiskFullDuringTask:
		return []string{"cause", "others"}
	case finding.InputInDoubt, finding.CountsAsOutput:
		_, path, _ := strings.Cut(sentence, ": [")
		return []string{"quoted_path", strings.TrimSuffix(path, "]}`")}
	}
	return nil
}

// clausesOf yields the clauses of an attempt's reason, each with its finding.
func clausesOf(reason string) iter.Seq2[string, *volleyv1.Finding] {
	return func(yield func(string, *volleyv1.Finding) bool) {
		for rest := reason; rest != ""; {
			clause, after, _ := strings.Cut(rest, separator)
			f := ReadSentence(clause)
			if list, ok := parseLeadingList(rest); ok {
				after = list.Rest
				clause = strings.TrimSuffix(rest, separator+after)
				f = list.toFinding(clause)
			}
			if !yield(clause, f) {
				return
			}
			rest = after
		}
	}
}

// ReadRemarks returns the findings in an attempt's reason. Unknown clauses that follow each other make one, since the
// later ones may be a remedy. If the attempt has failed, such a finding may be its error.
func ReadRemarks(reason string) (list []*volleyv1.Finding) {
	var last *volleyv1.Finding
	for clause, f := range clausesOf(reason) {
		if finding.Unnamed.Is(f) && finding.Unnamed.Is(last) {
			last.Text += separator + clause
			continue
		}
		last = f
		list = append(list, f)
	}
	return list
}

// KeepRemarks returns the clauses of a reason that keep accepts. It is for the released text fields, in which reasons of
// all versions have the same words.
func KeepRemarks(reason string, keep func(*volleyv1.Finding) bool) string {
	var kept []string
	for clause, f := range clausesOf(reason) {
		if keep(f) {
			kept = append(kept, clause)
		}
	}
	return strings.Join(kept, separator)
}

// AppendRemark adds a finding to a reason as one clause, unless the reason has it.
func AppendRemark(reason string, f *volleyv1.Finding) string {
	clause := strings.ReplaceAll(finding.Sentence(f), separator, ", ")
	if slices.Contains(strings.Split(reason, separator), clause) {
		return reason
	}
	return strings.TrimPrefix(reason+separator+clause, separator)
}

// Mentions reports whether a released text field has the words of f.
func Mentions(field string, f *volleyv1.Finding) bool { return strings.Contains(field, f.GetText()) }

const changedInput = "the next run repeats this task"

// HasChangedInput reports whether a reason says finding.InputChanged. It is cheap, and no path or error in the reason
// can hide the words from it.
func HasChangedInput(reason string) bool { return strings.Contains(reason, changedInput) }

// FindRemarksOnRankFiles returns the first clause of each sort that tells of files of ranks which are left out, unless
// known has one. Journals replay with it, so its result must not change.
func FindRemarksOnRankFiles(reasons []string, known string) (found string) {
	for _, reason := range reasons {
		for clause := range strings.SplitSeq(reason, separator) {
			for _, words := range []string{"the outputs lack ", "lack those of other ranks", "the outputs have those of", "checkpoints have those of"} {
				if strings.Contains(clause, words) && !strings.Contains(known+found, words) {
					found = strings.TrimPrefix(found+separator+clause, separator)
				}
			}
		}
	}
	return found
}

// SplitReusedReason divides the stored reason of a reused result into the id of the job that ran it, and the remarks.
// job may be empty if its job has more reasons than are kept.
func SplitReusedReason(reason string) (job, remarks string) {
	job, remarks, _ = strings.Cut(reason, separator)
	if _, err := strconv.ParseUint(job, 10, 64); err != nil {
		return "", reason
	}
	return job, remarks
}

// WithoutRevocation returns the remarks that follow a worker's word that the coordinator has stopped the attempt.
func WithoutRevocation(reason string) string {
	if strings.HasPrefix(reason, "revoked by the coordinator") {
		_, reason, _ = strings.Cut(reason, separator)
	}
	return reason
}

// WithoutXID returns a worker's reason for a failed GPU without the number of the error, which has a field of its own.
func WithoutXID(reason string, xid uint32) string {
	return strings.TrimPrefix(reason, fmt.Sprintf("XID %d: ", xid))
}

// ReadSpec returns a finding for each sentence in JobSpec.warnings and Map.warnings: the one in JobSpec.findings, if
// the sentence comes from that. Programs of several versions may have added to one spec.
func ReadSpec(spec *volleyv1.JobSpec) (list []*volleyv1.Finding) {
	stored := spec.GetFindings()
	isCut := slices.ContainsFunc(stored, func(f *volleyv1.Finding) bool { return f.GetOmitted() > 0 })
	for _, sentence := range slices.Concat(spec.GetWarnings(), spec.GetSpace().GetMap().GetWarnings()) {
		i := slices.IndexFunc(stored, func(f *volleyv1.Finding) bool { return Mentions(sentence, f) })
		if i >= 0 {
			list = append(list, stored[i])
		} else if !isCut {
			list = append(list, ReadSentence(sentence))
		}
	}
	return list
}

// FindingsOfSpec returns JobSpec.findings, whatever version has made the spec. Some may be there twice.
func FindingsOfSpec(spec *volleyv1.JobSpec) []*volleyv1.Finding {
	return slices.Concat(spec.GetFindings(), ReadSpec(spec))
}

// FindingOfTaskWarning returns TaskWarning.finding, whatever the version of the worker.
func FindingOfTaskWarning(w *volleyv1.TaskWarning) *volleyv1.Finding {
	if w.GetFinding() != nil {
		return w.GetFinding()
	}
	return ReadSentence(w.GetText())
}

// FindingsOfReread returns RereadResponse.findings, whatever the version of the worker.
func FindingsOfReread(r *volleyv1.RereadResponse) []*volleyv1.Finding {
	if len(r.GetFindings()) > 0 || r.GetRemark() == "" {
		return r.GetFindings()
	}
	return []*volleyv1.Finding{ReadSentence(r.GetRemark())}
}

var brokenProgram = lazyregexp.New(`^(the program (?:seems broken.*? failed alone(?: \(.*?\))?|ended before it took a record)): (.+)$`)

// SplitVerdict divides a reason into a worker's verdict on the program of a map, and the program's last line. Both are
// empty for another reason.
func SplitVerdict(reason string) (verdict, lastLine string) {
	if match := brokenProgram.FindStringSubmatch(reason); match != nil {
		return match[1], match[2]
	}
	return "", ""
}

// RecordList is the clause of an attempt's detail that names failed records, taken apart. Workers of all releases write
// "failed: NAME (ERROR)" or "2 of 9 records failed: NAME (ERROR), NAME (ERROR)", or the same with "skipped".
type RecordList struct {
	// Name and Error are those of the first of Count records.
	Name, Error string
	Count       uint64
	IsSkipped   bool
	// Rest has the other clauses of the detail, without the restarts that the records have caused.
	Rest string
}

// ParseRecordList returns false for a detail that names no record. It runs in the engine's loop, so it does without
// regular expressions.
func ParseRecordList(detail string) (RecordList, bool) {
	for clause := detail; clause != ""; _, clause, _ = strings.Cut(clause, separator) {
		if list, ok := parseLeadingList(clause); ok {
			others := strings.Split(strings.TrimSuffix(detail[:len(detail)-len(clause)]+list.Rest, separator), separator)
			list.Rest = strings.Join(slices.DeleteFunc(others, func(s string) bool { return strings.HasPrefix(s, restarted) }), separator)
			return list, true
		}
	}
	return RecordList{}, false
}

// parseLeadingList reads the list with which a text begins. Its Rest is all that follows.
func parseLeadingList(text string) (RecordList, bool) {
	head, items, _ := strings.Cut(text, ": ")
	count, verb := parseListHead(head)
	if verb != "failed" && verb != "skipped" {
		return RecordList{}, false
	}
	open := findErrorBracket(items)
	if open < 0 {
		return RecordList{}, false
	}
	return RecordList{
		Name: items[:open], Error: bracketedError(items[open+len(" ("):]), Count: count, IsSkipped: verb == "skipped", Rest: clausesAfterList(items[open:]),
	}, true
}

func (l RecordList) toFinding(clause string) *volleyv1.Finding {
	kind := finding.RecordsFailed
	if l.IsSkipped {
		kind = finding.RecordsSkipped
	}
	return kind.NewWithRemedy(l.Name, clause, "", "count", strconv.FormatUint(l.Count, 10), "error", l.Error)
}

func parseListHead(head string) (count uint64, verb string) {
	counts, verb, isShard := strings.Cut(head, " records ")
	if !isShard {
		return 1, head
	}
	failed, _, _ := strings.Cut(counts, " of ")
	count, err := strconv.ParseUint(failed, 10, 64)
	if err != nil {
		return 0, ""
	}
	return count, verb
}

// findErrorBracket returns the offset of the " (" after the first name, or -1. It passes over the brackets in a name
// such as "cat (1).jpg".
func findErrorBracket(items string) int {
	for at := range len(items) {
		inner, opens := strings.CutPrefix(items[at:], " (")
		if !opens {
			continue
		}
		if end := findClosingBracket(inner); end < 0 || followsItem(inner[end+1:]) {
			return at
		}
	}
	return strings.Index(items, " (")
}

// findClosingBracket returns the offset of the bracket that closes one before text, or -1.
func findClosingBracket(text string) int {
	depth := 1
	for i, r := range text {
		switch r {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			return i
		}
	}
	return -1
}

func followsItem(text string) bool {
	return text == "" || slices.ContainsFunc([]string{", ", "; ", " and "}, func(s string) bool { return strings.HasPrefix(text, s) })
}

// bracketedError returns text up to the end of its item. The brackets of an error need not match: it may be cut short,
// or quote one.
func bracketedError(text string) string {
	if end := findClosingBracket(text); end >= 0 && followsItem(text[end+1:]) {
		return text[:end]
	}
	for i, r := range text {
		if r == ')' && followsItem(text[i+1:]) {
			return text[:i]
		}
	}
	return text
}

// clausesAfterList returns what follows the last item. An error may have "); " in it.
func clausesAfterList(items string) string {
	isClosed := func(s string) bool { return strings.Count(s, "(") <= strings.Count(s, ")") }
	for at := range len(items) {
		rest, isClause := strings.CutPrefix(items[at:], "; ")
		endsList := strings.HasSuffix(items[:at], ")") || strings.HasSuffix(items[:at], " more")
		if !isClause || !endsList {
			continue
		}
		if isClosed(items[:at]) || !isClosed(items) {
			return rest
		}
	}
	return ""
}

// Pattern is the same for lists whose first errors differ only in numbers, and in the name of the record.
func (l RecordList) Pattern() string {
	return strings.Join(strings.FieldsFunc(strings.ReplaceAll(l.Error, l.Name, ""), unicode.IsDigit), "*")
}

// EndingOfRecord returns how the error of a record begins, which is how its process has ended if it has.
func EndingOfRecord(recordError string) string {
	ending, _, _ := strings.Cut(recordError, ": ")
	return ending
}
