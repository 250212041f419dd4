// SPDX-License-Identifier: Apache-2.0

package console

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io/fs"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/volley-batch/volley/internal/text/render"
)

//go:embed templates static ja
var files embed.FS

// A language has the templates, with functions that write in that language.
type language struct {
	// Lang is "en" or "ja".
	Lang string
	// catalog has translations by their English text.
	catalog   map[string]string
	templates *template.Template
}

func loadLanguage(code string) (*language, error) {
	l := &language{Lang: code}
	names, err := fs.Glob(files, code+"/*.json")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		content, _ := files.ReadFile(name) // it was just listed
		if err := json.Unmarshal(content, &l.catalog); err != nil {
			return nil, fmt.Errorf("read %s: %w", name, err)
		}
	}
	l.templates, err = template.New("").Funcs(templateFuncs(l)).ParseFS(files, "templates/*.html")
	return l, err
}

// T translates an English text, which is a format of package fmt if there are arguments.
func (l *language) T(english string, args ...any) string {
	translated := cmp.Or(l.catalog[english], english)
	if len(args) == 0 {
		return translated
	}
	return fmt.Sprintf(translated, args...)
}

// execute returns the output of a template.
func (l *language) execute(name string, data any) (template.HTML, error) {
	var b bytes.Buffer
	err := l.templates.ExecuteTemplate(&b, name, data)
	return template.HTML(b.String()), err //nolint:gosec // the template has escaped it
}

// stateBadge shows an enum value or the name of a state. The style sheet has a colour for each name.
func (l *language) stateBadge(state any) template.HTML {
	if enum, ok := state.(protoreflect.Enum); ok {
		state = render.Enum(enum)
	}
	name := strings.ToLower(strings.ReplaceAll(fmt.Sprint(state), "_", " "))
	return formatHTML(`<span class="badge %s">%s</span>`, strings.ReplaceAll(name, " ", "-"), l.T(name))
}

// relativeTime shows how far unix milliseconds are from now, and the exact time on hover.
func (l *language) relativeTime(ms int64) template.HTML {
	if ms == 0 {
		return "-"
	}
	at := time.UnixMilli(ms)
	since := time.Since(at).Truncate(time.Second)
	text := l.T("%s ago", render.Duration(since))
	if since < 0 {
		text = l.T("in %s", render.Duration(-since))
	}
	return formatHTML(`<time title="%s">%s</time>`, at.Format(time.DateTime+" MST"), text)
}
