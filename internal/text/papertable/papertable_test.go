// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"math"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestMeansOfAColumnShareTheirDecimals(t *testing.T) {
	none := math.NaN()
	for _, c := range []struct {
		rule, want string
		means      []Mean
	}{
		{"two digits of the usual deviation", "0.912 ± 0.012; 0.800 ± 0.034", []Mean{{0.91234, 0.0123}, {0.8, 0.034}}},
		{"one digit of the smallest", "0.5000 ± 0.1000; 0.6000 ± 0.2000; 0.0012 ± 0.0003", []Mean{{0.5, 0.1}, {0.6, 0.2}, {0.0012, 0.0003}}},
		{"a power of ten as deviation", "0.5000 ± 0.0010", []Mean{{0.5, 0.001}}},
		{"rounding noise does not count", "0.300000 ± 0.000000", []Mean{{0.3, 1e-17}}},
		{"no decimals for a large deviation", "1235 ± 120", []Mean{{1234.6, 120.2}}},
		{"one task, and none", "0.91; 0.50 ± 0.10; -", []Mean{{0.912, none}, {0.5, 0.1}, {none, none}}},
		{"four digits without deviations", "0.9123; 12.0000", []Mean{{0.91234, none}, {12, none}}},
		{"whole numbers stay whole", "12 ± 0; 0", []Mean{{12, 0}, {0, none}}},
		{"a diverged run does not decide", "0.50 ± 0.10; 3.00e+30 ± 4.0e+30", []Mean{{0.5, 0.1}, {3e30, 4e30}}},
		{"tiny values", "1.23e-08 ± 2.0e-09; 1.00e-08 ± 0", []Mean{{1.234e-8, 2e-9}, {1e-8, 0}}},
		{"a small value does not look like zero", "5.0 ± 1.0; 1.00e-04", []Mean{{5, 1}, {1e-4, none}}},
		{"zero has no sign", "0.00 ± 0.50", []Mean{{-0.001, 0.5}}},
	} {
		var got []string
		for _, cell := range FormatMeans(c.means) {
			got = append(got, cell.String())
		}
		if strings.Join(got, "; ") != c.want {
			t.Errorf("%s: got %q, want %q", c.rule, got, c.want)
		}
	}
}

func TestTextStaysText(t *testing.T) {
	for _, c := range []struct{ text, markdown, latex string }{
		{"val_loss _a_", `val_loss \_a\_`, `val\_loss \_a\_`},
		{`a|b\|`, `a\|b\\\|`, `a\textbar{}b\textbackslash{}\textbar{}`},
		{"[a](b) *c*", `\[a\](b) \*c\*`, `{[}a{]}(b) {*}c{*}`},
		{"<b>&amp;", `&lt;b&gt;&amp;amp;`, `\textless{}b\textgreater{}\&amp;`},
		{"$x$ `y` ~^", "\\$x\\$ \\`y\\` \\~\\^", "\\$x\\$ \\`{}y\\`{} \\textasciitilde{}\\textasciicircum{}"},
		{"5% #1 {a}", "5% #1 {a}", `5\% \#1 \{a\}`},
		{"a\r\n\nb\x1b", "a   b\ufffd", "a   b?"},
		{"--lr", "--lr", "-{}-lr"},
		{"http://a www.b :x: 1:2", `http\://a www\.b \:x: 1:2`, "http://a www.b :x: 1:2"},
		{"Köln e\u0301 β日", "Köln e\u0301 β日", `K\"{o}ln \'{e} $\beta$\volleychar{日}{65E5}`},
	} {
		if got := escapeMarkdown(c.text); got != c.markdown {
			t.Errorf("%q in Markdown: got %q, want %q", c.text, got, c.markdown)
		}
		if got := formatLaTeXCell(Cell{Text: c.text}); got != c.latex {
			t.Errorf("%q in LaTeX: got %q, want %q", c.text, got, c.latex)
		}
	}
}

func TestWholeTables(t *testing.T) {
	var table Table
	table.AddColumn("a_", []Cell{{Text: "日"}, {}})
	table.AddColumn("loss", []Cell{{Number: "-0.5", Deviation: "0.1", Text: "(n = 2)"}, {Number: "1e-05"}})
	var got strings.Builder
	if err := WriteMarkdown(&got, &table); err != nil {
		t.Fatal(err)
	}
	if err := WriteLaTeX(&got, &table); err != nil {
		t.Fatal(err)
	}
	want := `| a\_ |               loss |
| --- | -----------------: |
| 日  | -0.5 ± 0.1 (n = 2) |
| -   |              1e-05 |
` + unicodeDefinition + `\begin{tabular}{lr}
\hline
a\_                   &                   loss \\
\hline
\volleychar{日}{65E5} & $-0.5 \pm 0.1$ (n = 2) \\
--                    &     $1 \times 10^{-5}$ \\
\hline
\end{tabular}
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Error(diff)
	}
}

func TestLaTeXRefusesWhatTeXCannotSet(t *testing.T) {
	var table Table
	table.AddColumn("a", make([]Cell, maxLaTeXRows+1))
	var got strings.Builder
	if err := WriteLaTeX(&got, &table); err == nil || got.Len() > 0 {
		t.Errorf("error %v after %d bytes", err, got.Len())
	}
}
