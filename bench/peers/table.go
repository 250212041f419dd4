// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/volley-batch/volley/internal/text/render"
)

// The page's table stands between these lines; what is around them is written
// by people and stays.
const (
	beginMark = "<!-- peers: begin -->"
	endMark   = "<!-- peers: end -->"
)

// titles are the headings of the rows in the plot.
var titles = map[row]string{
	rowNoop:      "No-op tasks inside the worker",
	rowProcess:   "Processes: /bin/true",
	rowImage:     "Containers: /bin/true in an image",
	rowStart:     "From submit to the first process, idle system",
	rowMultiNode: "From submit to the last of 32 processes of a parallel job, idle system",
}

// columns are the same in the head of the table.
var columns = map[row]string{
	rowNoop: "no-ops/s", rowProcess: "processes/s", rowImage: "containers/s", rowStart: "first process", rowMultiNode: "32 ranks",
}

// publish writes the table into the page and the plot beside it.
func publish(r *Results, page string) error {
	old, err := os.ReadFile(page)
	if err != nil {
		return err
	}
	plot := strings.TrimSuffix(filepath.Base(page), filepath.Ext(page)) + "-peers.svg"
	text := fmt.Sprintf("![Rates and latencies, logarithmic axes; the table below has the figures](%s)\n\n%s", plot, table(r))
	page2, err := replaceBetween(old, text)
	if err != nil {
		return fmt.Errorf("%s: %w", page, err)
	}
	svg := filepath.Join(filepath.Dir(page), plot)
	if err := os.WriteFile(svg, []byte(plotSVG(r)), 0o644); err != nil { // meant to be published
		return err
	}
	if err := os.WriteFile(page, page2, 0o644); err != nil { // meant to be published
		return err
	}
	fmt.Println("wrote", page, "and", svg)
	return nil
}

func replaceBetween(page []byte, text string) ([]byte, error) {
	before, rest, ok := bytes.Cut(page, []byte(beginMark))
	_, after, ok2 := bytes.Cut(rest, []byte(endMark))
	if !ok || !ok2 {
		return nil, errors.New("there is no " + beginMark + " followed by " + endMark)
	}
	return []byte(string(before) + beginMark + "\n\n" + strings.TrimSpace(text) + "\n\n" + endMark + string(after)), nil
}

// table is the medians as Markdown, with a line for each contestant.
func table(r *Results) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Medians of %s on %d × %s, %s. Versions, settings, CPU time and memory are in\n`bench/results/%s.json`.\n",
		render.Plural(r.Rounds, "round"), r.Machine.CPUs, r.Machine.CPU, r.Date, r.fileName())
	if err := r.checkQuiet(); err != nil {
		fmt.Fprintf(&b, "\n**Not a quiet machine: %v. Read these figures as rough.**\n", err)
	}
	b.WriteString("\n| |")
	medians := map[row]map[string]string{}
	for _, of := range rows {
		fmt.Fprintf(&b, " %s |", columns[of])
		medians[of] = map[string]string{}
		for _, s := range r.standings(of) {
			medians[of][s.name] = " " + medianText(s, of)
		}
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("--:|", len(rows)))
	var skipped []string
	for _, c := range r.Contestants {
		if c.Skipped != "" {
			skipped = append(skipped, `"`+c.Name+`"`)
			continue
		}
		fmt.Fprintf(&b, "| %s |", c.Name)
		for _, of := range rows {
			fmt.Fprintf(&b, "%s |", medians[of][c.Name])
		}
		b.WriteString("\n")
	}
	if len(skipped) > 0 {
		fmt.Fprintf(&b, "\nNot available on that machine: %s.\n", strings.Join(skipped, ", "))
	}
	return b.String()
}

func medianText(s standing, of row) string {
	switch {
	case len(s.errs) > 0:
		return "failed: " + cell(s.errs[0])
	case of.latency():
		return seconds(quantile(s.latencies, 0.5) / 1e3)
	}
	return figure(s.rate.median)
}

// figure has three significant digits, and thousands apart.
func figure(v float64) string {
	switch {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return "?"
	case v >= 999.5:
		unit := math.Pow(10, math.Floor(math.Log10(v+0.5))-2)
		digits := fmt.Sprintf("%.0f", math.Round(v/unit)*unit)
		for i := len(digits) - 3; i > 0; i -= 3 {
			digits = digits[:i] + "," + digits[i:]
		}
		return digits
	case v >= 99.95:
		return fmt.Sprintf("%.0f", v)
	case v >= 9.995:
		return fmt.Sprintf("%.1f", v)
	}
	return fmt.Sprintf("%.2f", v)
}

// seconds writes a duration in the unit that suits it.
func seconds(s float64) string {
	switch {
	case s < 1e-3:
		return figure(s*1e6) + " µs"
	case s < 1:
		return figure(s*1e3) + " ms"
	}
	return figure(s) + " s"
}

// cell keeps a text within its cell.
func cell(s string) string {
	return strings.NewReplacer("|", "\\|", "\n", " ", "<", "&lt;").Replace(s)
}
