// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/volley-batch/volley/cmd/internal/folder"
	"github.com/volley-batch/volley/internal/cluster/credential"
	"github.com/volley-batch/volley/internal/job/batchscript"
)

const sacctUsage = `Usage: sacct [OPTIONS...]

This is Volley's sacct. It lists your jobs since midnight, with those that have ended.`

var sacctOptions = []option{
	{'A', "account accounts", "NAMES", "only jobs of these accounts"},
	{'X', "allocations", "", "no .batch rows"},
	{'a', "allusers", "", "the jobs of all users"},
	{'b', "brief", "", "only JobID, State and ExitCode"},
	{0, "delimiter", "TEXT", "in place of | with -p and -P"},
	{'E', "endtime", "TIME", "only jobs that were submitted before"},
	{'o', "format fields", "FIELDS", "fields and their widths, as in JobID,JobName%30,State"},
	{'e', "helpformat", "", "list the fields"},
	{'j', "jobs", "IDS", "only these jobs, as in 16,17_3"},
	{0, "name", "NAMES", "only jobs with these names"},
	{'N', "nodelist", "NODES", "only jobs on these nodes"},
	{'n', "noheader", "", "no header"},
	{'p', "parsable", "", "end each field with |"},
	{'P', "parsable2", "", "put | between fields"},
	{'r', "partition", "NAMES", "only jobs in these partitions"},
	{'q', "qos", "NAMES", "only jobs that have asked for these"},
	{'S', "starttime", "TIME", "only jobs that had not ended then, as in 2027-01-31 or now-2days"},
	{'s', "states state", "STATES", "only these states"},
	{0, "units", "K|M|G|T", "the unit of memory"},
	{'u', "user uid", "USERS", "only jobs of these users"},
	{'L', "allclusters", "", ""},
	{0, "noconvert", "", ""},
}

func runSacct(ctx context.Context, f *Face, line *commandLine) error {
	if err := line.refuseWords(); err != nil {
		return err
	}
	if line.has("helpformat") {
		for _, field := range sacctFields {
			fmt.Fprintln(f.Out, field.name)
		}
		return nil
	}
	report, err := newReport(line)
	if err != nil {
		return err
	}
	wanted, until, err := newSacctFilter(line, time.Now())
	if err != nil {
		return err
	}
	var records []*record
	err = withQueue(ctx, f, func(s *folder.Session) (err error) {
		records, err = wanted.findRecords(ctx, s)
		return err
	})
	if err != nil {
		return err
	}
	if !until.IsZero() {
		records = slices.DeleteFunc(records, func(r *record) bool { return r.submitTime().Truncate(time.Second).After(until) })
	}
	return report.print(f.Out, report.listRows(records, wanted.ids))
}

// wantsBatchStep is false if the ids name only other steps of the job, as 17.0 does.
func wantsBatchStep(ids []jobID, r *record) bool {
	return len(ids) == 0 || slices.ContainsFunc(ids, func(id jobID) bool {
		return id.job == r.job.GetId() && cmp.Or(id.step, "batch") == "batch"
	})
}

// newSacctFilter has the defaults of "DEFAULT TIME WINDOW" in sacct(1), except that the window ends now unless
// --endtime is given. until is zero then.
func newSacctFilter(line *commandLine, now time.Time) (wanted *filter, until time.Time, err error) {
	if wanted, err = newFilter(line, line.list("jobs")); err != nil {
		return nil, until, err
	}
	if slices.Contains(wanted.states, cancelled) {
		wanted.states = append(wanted.states, completing)
	}
	namesOwners := len(wanted.ids) > 0 || len(wanted.users) > 0
	switch {
	case line.has("allusers"):
		wanted.users = nil
	case !namesOwners && os.Getuid() != 0:
		wanted.users = []string{credential.LoginName()}
	}
	switch {
	case line.has("starttime"):
		wanted.endedSince, err = parsePastTime(line.last("starttime"), now)
	case len(wanted.ids) > 0:
		wanted.endedSince = time.UnixMilli(1)
	case len(wanted.states) == 0:
		wanted.endedSince = findMidnight(now)
	}
	if err == nil && line.has("endtime") && line.last("endtime") != "now" { // the coordinator's clock may be ahead
		until, err = parsePastTime(line.last("endtime"), now)
	}
	return wanted, until, err
}

func findMidnight(now time.Time) time.Time {
	return time.Date(now.Year(), now.Month(), now.Day(), 0, 0, 0, 0, now.Location())
}

// parsePastTime reads the times of sbatch's --begin, and also now-2days. A time of day is today's, and a date this year's.
func parsePastTime(text string, now time.Time) (t time.Time, err error) {
	for _, layout := range []string{"0102", "01/02", "01.02"} {
		if day, err := time.Parse(layout, text); err == nil {
			return time.Date(now.Year(), day.Month(), day.Day(), 0, 0, 0, 0, now.Location()), nil
		}
	}
	switch ago, isAgo := strings.CutPrefix(text, "now-"); {
	case isAgo:
		t, err = batchscript.ParseBegin("now+"+ago, now)
		t = now.Add(-t.Sub(now))
	case strings.HasPrefix(text, "now"):
		t, err = batchscript.ParseBegin(text, now)
	default:
		t, err = batchscript.ParseBegin(text, findMidnight(now))
	}
	if err != nil {
		return t, fmt.Errorf("Invalid time specification: %s", text) //nolint:staticcheck // Slurm's words
	}
	return t, nil
}

// report is how sacct prints its rows.
type report struct {
	fields                []sacctField
	withHeader, withSteps bool
	// separator is between the fields, and ending after the last. Both are a space if the fields have their widths.
	separator, ending string
	isParsable        bool
	// unit is one of sizeUnits, or 0.
	unit byte
}

func newReport(line *commandLine) (*report, error) {
	r := &report{withHeader: !line.has("noheader"), withSteps: !line.has("allocations"), separator: " ", ending: " "}
	r.isParsable = line.has("parsable") || line.has("parsable2")
	if r.isParsable {
		r.separator = cmp.Or(line.last("delimiter"), "|")
		r.ending = r.separator
	}
	if line.has("parsable2") {
		r.ending = ""
	}
	if unit := strings.ToUpper(line.last("units")); unit != "" {
		if !strings.Contains(sizeUnits, unit[:1]) {
			return nil, fmt.Errorf("--units %s: want K, M, G, T or P", unit)
		}
		r.unit = unit[0]
	}
	items := line.list("format")
	if line.has("brief") {
		items = append([]string{"JobID", "State", "ExitCode"}, items...)
	}
	if len(items) == 0 {
		items = splitList(cmp.Or(os.Getenv("SACCT_FORMAT"), "JobID,JobName,Partition,Account,AllocCPUS,State,ExitCode"))
	}
	for _, item := range items {
		field, err := parseSacctField(item)
		if err != nil {
			return nil, err
		}
		r.fields = append(r.fields, field)
	}
	return r, nil
}

// parseSacctField reads NAME or NAME%WIDTH. The beginning of a name means the first field that has it.
func parseSacctField(item string) (sacctField, error) {
	name, widthText, hasWidth := strings.Cut(strings.ToLower(item), "%")
	at := slices.IndexFunc(sacctFields, func(f sacctField) bool { return strings.HasPrefix(strings.ToLower(f.name), name) })
	if at < 0 || name == "" || name == "all" {
		return sacctField{}, fmt.Errorf("Invalid field requested: %q: --helpformat lists those that Volley has", item) //nolint:staticcheck // Slurm's words
	}
	field := sacctFields[at]
	if width, err := strconv.ParseInt(widthText, 10, 16); hasWidth && err == nil {
		field.width = int(width)
	}
	return field, nil
}

func (r *report) listRows(records []*record, ids []jobID) (rows []sacctRow) {
	for _, one := range records {
		rows = append(rows, sacctRow{record: one, unit: r.unit})
		hasStep := one.job.isScript() && one.attempt() != nil
		if hasStep && r.withSteps && wantsBatchStep(ids, one) {
			rows = append(rows, sacctRow{record: one, unit: r.unit, isStep: true})
		}
	}
	return rows
}

func (r *report) print(out io.Writer, rows []sacctRow) error {
	w := bufio.NewWriter(out)
	printLine := func(cell func(f sacctField, width int) string) {
		cells := make([]string, len(r.fields))
		for i, f := range r.fields {
			width := max(f.width, -f.width)
			if r.isParsable {
				width = 0
			}
			cells[i] = pad(cell(f, width), width, f.width > 0)
		}
		fmt.Fprintln(w, strings.Join(cells, r.separator)+r.ending)
	}
	if r.withHeader {
		printLine(func(f sacctField, _ int) string { return f.name })
	}
	if r.withHeader && !r.isParsable {
		printLine(func(_ sacctField, width int) string { return strings.Repeat("-", width) })
	}
	for _, row := range rows {
		printLine(func(f sacctField, width int) string { return markCut(f.format(row), width) })
	}
	return w.Flush()
}

// markCut ends a value with + if it is longer than a width other than 0.
func markCut(value string, width int) string {
	if width == 0 || utf8.RuneCountInString(value) <= width {
		return value
	}
	return string([]rune(value)[:width-1]) + "+"
}
