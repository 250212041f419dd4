// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"html/template"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/job/bill"
	"github.com/volley-batch/volley/internal/text/render"
)

func templateFuncs(l *language) template.FuncMap {
	reasons := compileReasons(l.catalog)
	return template.FuncMap{
		"t":          l.T,
		"state":      l.stateBadge,
		"ago":        l.relativeTime,
		"text":       isolateText,
		"lines":      cleanLines,
		"meter":      drawMeter,
		"navigation": chooseNavigation,
		"clean":      render.Clean,
		"time":       formatTime,
		"done":       render.StepsDone,
		"outcome":    stepOutcome,
		"notRun":     bill.HasKeptFromStarting,
		"repaired":   isRepaired,
		"zone":       localZone,
		"exact":      formatExact,
		"reason":     func(s string) template.HTML { return drawSentence(translateReason(reasons, s)) },
		"nameJob":    nameJob,
		"fields":     countFields,
		"duration":   render.Duration,
		"enum":       render.Enum,
		"params":     render.Params,
		"money":      render.Money,
		"nanos":      bill.Money,
		"tokens":     bill.Tokens,
		"requests":   bill.Requests,
		"hasBill":    bill.IsWorthShowing,
		"warned":     hasWarnings,
		"names":      render.FirstNames,
		"spent":      timeSpent,
		"units":      func(milli any) float64 { return toFloat(milli) / 1000 },
		"among":      slices.Contains[[]string],
		"join":       strings.Join,
		"list":       func(items ...any) []any { return items },
		"millis":     func(n any) string { return render.Duration(time.Duration(toFloat(n)) * time.Millisecond) },
		"count":      func(n any) string { return render.Count(int64(toFloat(n))) },
		"bytes":      func(n any) string { return render.Bytes(int64(toFloat(n))) },
		"number":     func(n any) string { return formatNumber(toFloat(n)) },
		"percent":    func(n any) string { return render.Percent(toFloat(n)) },
	}
}

// isAmount reports whether six digits could cut off a number's cents, or turn it into a power of ten.
func isAmount(v float64) bool { return math.Abs(v) >= 1e4 && math.Abs(v) < 1e15 }

// formatNumber writes six digits, or all of an amount.
func formatNumber(v float64) string {
	if isAmount(v) {
		return formatExact(v)
	}
	return render.Number(v)
}

func formatExact(v float64) string {
	if isAmount(v) {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return strconv.FormatFloat(v, 'g', -1, 64)
}

const zonedTimeLayout = time.DateTime + " MST"

// formatTime writes Unix milliseconds in the console's zone, and names the zone.
func formatTime(ms int64) string {
	if ms == 0 {
		return "-"
	}
	return time.UnixMilli(ms).Format(zonedTimeLayout)
}

// localZone has the offset too, since names such as CST mean several zones.
func localZone() string { return time.Now().Format("MST (-07:00)") }

// timeSpent is the time between two Unix milliseconds: 0 without a start, and until now without an end.
func timeSpent(start, end int64) time.Duration {
	if start == 0 {
		return 0
	}
	if end == 0 {
		end = time.Now().UnixMilli()
	}
	return time.Duration(max(end-start, 0)) * time.Millisecond
}

// toFloat converts a number of any type. A template turns the panic for anything else into an error.
func toFloat(n any) float64 { return reflect.ValueOf(n).Convert(reflect.TypeFor[float64]()).Float() }

// formatHTML is fmt.Sprintf for constant markup. It cleans and escapes the arguments that are strings.
func formatHTML(markup string, args ...any) template.HTML {
	for i, arg := range args {
		if s, ok := arg.(string); ok {
			args[i] = template.HTMLEscapeString(render.Clean(s))
		}
	}
	return template.HTML(fmt.Sprintf(markup, args...)) //nolint:gosec // escaped above
}

// isolateText shows a user's text on one line, so that its direction does not affect its neighbours.
func isolateText(s string) template.HTML { return formatHTML("<bdi>%s</bdi>", s) }

// cleanLines replaces the control characters of a text, except line feeds.
func cleanLines(s string) string {
	lines := strings.Split(strings.ReplaceAll(s, "\t", "    "), "\n")
	for i, line := range lines {
		lines[i] = render.Clean(line)
	}
	return strings.Join(lines, "\n")
}

// drawMeter draws parts of a total as one bar. parts are pairs of a colour class and an amount.
func drawMeter(total any, parts ...any) template.HTML {
	svg, left := template.HTML(`<svg class="meter" aria-hidden="true">`), 0.0
	for i := 0; i+1 < len(parts) && toFloat(total) > 0; i += 2 {
		width := max(0, 100*toFloat(parts[i+1])/toFloat(total))
		svg += formatHTML(`<rect class="%s" x="%.1f%%" width="%.1f%%" height="100%%"/>`, parts[i], left, width)
		left += width
	}
	return svg + "</svg>"
}
