// SPDX-License-Identifier: Apache-2.0

package papertable

import (
	"cmp"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/volley-batch/volley/internal/text/render"
)

// TeX cannot set a box of more than about five metres, nor read a line of any length.
const (
	maxLaTeXRows    = 1000
	maxLaTeXColumns = 100
	// maxLaTeXCell is in characters. A longer text is cut.
	maxLaTeXCell = 100
)

// unicodeMacro takes a character and its code. pdfLaTeX stops at a character that it has no font for, so it gets
// the code. XeLaTeX, LuaLaTeX and the Japanese pLaTeX get the character. A document may define the macro itself.
const (
	unicodeMacro      = `\volleychar`
	unicodeDefinition = `\providecommand{` + unicodeMacro + `}[2]{\ifdefined\Umathcode#1\else\ifdefined\kanjiskip#1\else{[U+#2]}\fi\fi}%` + "\n"
)

// WriteLaTeX writes the table as a tabular.
func WriteLaTeX(w io.Writer, t *Table) error {
	if len(t.Rows) > maxLaTeXRows || len(t.Headings) > maxLaTeXColumns {
		return fmt.Errorf("a LaTeX table has at most %d rows and %d columns, and this one has %d and %d: choose with --limit and --columns",
			maxLaTeXRows, maxLaTeXColumns, len(t.Rows), len(t.Headings))
	}
	isNumeric := t.NumericColumns()
	lines := t.formatLines(formatLaTeXCell)
	padCells(lines, isNumeric)
	var b strings.Builder
	b.WriteString(`\begin{tabular}{`)
	for _, isRight := range isNumeric {
		b.WriteString(map[bool]string{false: "l", true: "r"}[isRight])
	}
	b.WriteString("}\n\\hline\n")
	for i, line := range lines {
		b.WriteString(strings.Join(line, " & ") + " \\\\\n")
		if i == 0 || i == len(lines)-1 {
			b.WriteString("\\hline\n")
		}
	}
	b.WriteString("\\end{tabular}\n")
	text := b.String()
	if strings.Contains(text, unicodeMacro) {
		text = unicodeDefinition + text
	}
	_, err := io.WriteString(w, text)
	return err
}

func formatLaTeXCell(c Cell) string {
	number := ""
	switch {
	case c.Deviation != "":
		number = "$" + formatLaTeXNumber(c.Number) + ` \pm ` + formatLaTeXNumber(c.Deviation) + "$"
	case c.Number != "":
		number = "$" + formatLaTeXNumber(c.Number) + "$"
	}
	return cmp.Or(joinWords(number, escapeLaTeX(render.Truncate(render.Clean(c.Text), maxLaTeXCell))), "--")
}

// formatLaTeXNumber writes 1e-05 as a power of ten.
func formatLaTeXNumber(number string) string {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	power, err := strconv.Atoi(exponent)
	if err != nil {
		return number
	}
	return fmt.Sprintf(`%s \times 10^{%d}`, mantissa, power)
}

// latexCharacters has what is syntax, or prints as something else, and symbols that all engines have.
var latexCharacters = map[rune]string{
	'\\': `\textbackslash{}`, '{': `\{`, '}': `\}`, '$': `\$`, '&': `\&`, '#': `\#`, '%': `\%`, '_': `\_`,
	'~': `\textasciitilde{}`, '^': `\textasciicircum{}`, '<': `\textless{}`, '>': `\textgreater{}`, '|': `\textbar{}`,
	'"': `\texttt{\char34}`, '`': "\\`{}",
	// At the start of a row, these would belong to the \\ before them.
	'[': `{[}`, ']': `{]}`, '*': `{*}`,
	'ß': `\ss{}`, 'æ': `\ae{}`, 'Æ': `\AE{}`, 'œ': `\oe{}`, 'Œ': `\OE{}`, 'ø': `\o{}`, 'Ø': `\O{}`, 'ł': `\l{}`, 'Ł': `\L{}`, 'ı': `\i{}`,
	'…': `\dots{}`, '–': `\textendash{}`, '—': `\textemdash{}`, '‘': "{`}", '’': `{'}`, '“': "{``}", '”': `{''}`, '\u00a0': `~`,
	'±': `$\pm$`, '×': `$\times$`, '−': `$-$`, '·': `$\cdot$`, '≤': `$\leq$`, '≥': `$\geq$`, '≈': `$\approx$`, '→': `$\to$`, '∞': `$\infty$`,
	'°': `$^\circ$`, '²': `$^2$`, '³': `$^3$`, 'µ': `$\mu$`,
	'α': `$\alpha$`, 'β': `$\beta$`, 'γ': `$\gamma$`, 'δ': `$\delta$`, 'ε': `$\varepsilon$`, 'ζ': `$\zeta$`, 'η': `$\eta$`, 'θ': `$\theta$`,
	'ι': `$\iota$`, 'κ': `$\kappa$`, 'λ': `$\lambda$`, 'μ': `$\mu$`, 'ν': `$\nu$`, 'ξ': `$\xi$`, 'π': `$\pi$`, 'ρ': `$\rho$`,
	'σ': `$\sigma$`, 'τ': `$\tau$`, 'υ': `$\upsilon$`, 'φ': `$\varphi$`, 'χ': `$\chi$`, 'ψ': `$\psi$`, 'ω': `$\omega$`,
	'Γ': `$\Gamma$`, 'Δ': `$\Delta$`, 'Θ': `$\Theta$`, 'Λ': `$\Lambda$`, 'Π': `$\Pi$`, 'Σ': `$\Sigma$`, 'Φ': `$\Phi$`, 'Ψ': `$\Psi$`, 'Ω': `$\Omega$`,
}

// latexAccents has the combining marks that LaTeX's default fonts can put on a letter.
var latexAccents = map[rune]string{
	0x300: "\\`", 0x301: `\'`, 0x302: `\^`, 0x303: `\~`, 0x304: `\=`, 0x306: `\u`, 0x307: `\.`, 0x308: `\"`,
	0x30a: `\r`, 0x30b: `\H`, 0x30c: `\v`, 0x327: `\c`,
}

func escapeLaTeX(text string) string {
	var b strings.Builder
	previous := ' '
	for _, r := range norm.NFC.String(text) {
		if r == previous && strings.ContainsRune("-',", r) { // a pair would become a dash or a quotation mark
			b.WriteString("{}")
		}
		b.WriteString(escapeLaTeXRune(r))
		previous = r
	}
	return b.String()
}

func escapeLaTeXRune(r rune) string {
	if escaped, isKnown := latexCharacters[r]; isKnown {
		return escaped
	}
	if r <= unicode.MaxASCII {
		return string(r)
	}
	parts := []rune(norm.NFD.String(string(r)))
	isAccentedLetter := len(parts) == 2 && parts[0] <= unicode.MaxASCII && latexAccents[parts[1]] != ""
	switch {
	case isAccentedLetter:
		return latexAccents[parts[1]] + "{" + string(parts[0]) + "}"
	case r == unicode.ReplacementChar: // which LuaLaTeX takes for a broken file
		return "?"
	}
	return fmt.Sprintf("%s{%c}{%04X}", unicodeMacro, r, r)
}
