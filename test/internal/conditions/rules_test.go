// SPDX-License-Identifier: Apache-2.0

package main

import (
	"slices"
	"strings"
	"testing"
)

// snippet is code with the names of the rules that it breaks, in alphabetical order.
type snippet struct{ code, want string }

func ruleNames(t *testing.T, findings []finding) string {
	t.Helper()
	var names []string
	for _, f := range findings {
		if advice[f.Rule] == "" {
			t.Errorf("the rule %q has no advice", f.Rule)
		}
		names = append(names, string(f.Rule))
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func TestGoRules(t *testing.T) {
	t.Parallel()
	for _, s := range []snippet{
		{"if a && b && c {}", ""},
		{"if a && b && c && d {}", "terms"},
		{"if a || b || c || d || e || f {}", "terms"},
		{"if a &&\nb &&\n// why\nc &&\nd {}", "terms"},
		{"return (a && b) || !(c && d)", "terms"},
		{"x := T{ok: a && b && c && d}", "terms"},
		{"for a && b && c && d {}", "terms"},
		{"x := (a || b) != (c && d)", "terms"},
		{"x := (a < b) == (c < d) && e && f", ""},
		{"x := a + b + c + d | e", ""},
		{"x := a && b && f(c && d)", ""},
		{"x := a && f(b && c && d && e)", "terms"},
		{"x := a && b && f(func() bool { return c || d })", ""},
		{"switch { case a && b, c && d: }", "terms"},
		{"switch { case a && b && c && d: }", "terms"},
		{"switch { case a, b, c: ; default: }", ""},
		{"switch x { case 1, 2, 3, 4: }", ""},

		{"x := a && b || c", "parentheses"},
		{"x := a ||\nb && c", "parentheses"},
		{"x := (a && b) || c", ""},
		{"x := a && (b || c)", ""},
		{"x := a && b || c && d", "parentheses terms"},

		{"a, b = x, y", "assignments"},
		{"a, b := f(), g()", "assignments"},
		{"var a, b = 1, 2", "assignments"},
		{"const a, b = 1, 2", "assignments"},
		{"a, b = b, a+b", "assignments"},
		{"a, b := b, a", "assignments"},
		{"for i, n := 0, len(s); i < n; i++ {}", "assignments"},
		{"if a, b := f(), g(); a != b {}", "assignments"},
		{"var a, b int", ""},
		{"a, b := f()", ""},
		{"v, ok = m[k]", ""},
		{"for k, v := range m {}", ""},
		{"s[i], s[j] = s[j], s[i]", ""},

		{"if err := f(); err != nil {}", ""},
		{"if v, err = f(); err != nil {}", ""},
		{"if closeErr = f(); closeErr != nil {}", ""},
		{"if v, ok = m[k]; !ok {}", ""},
		{"if v, ok = x.(T); !ok {}", ""},
		{"if v, ok = <-c; !ok {}", ""},
		{"switch v, err = f(); { case err != nil: }", ""},
		{"switch v := x.(type) {}", ""},
		{"if x.y, err = f(); err != nil {}", "header"},
		{"if s[i], err = f(); err != nil {}", "header"},
		{"if v, err = f(); v > 0 {}", "header"},
		{"if ok = ok && a; ok {}", "header"},
		{"if s = append(s, v); len(s) > 1 {}", "header"},
		{"if i++; i > 1 {}", "header"},
		{"if n += f(); n > 1 {}", "header"},
		{"if c <- 1; a {}", "header"},
		{"if a {} else if f(); b {}", "header"},
		{"switch f(); x {}", "header"},
		{"switch i++; x.(type) {}", "header"},

		{"if a && n.CompareAndSwap(0, 1) {}", "effect"},
		{"return a || !mu.TryLock()", "effect"},
		{"if a && n.Add(-1) >= 0 {}", "effect"},
		{"for a && rows.Next() {}", "effect"},
		{"if a && <-c {}", "effect"},
		{"if a && (b || f(<-c)) {}", "effect"},
		{"if a || os.Remove(p) != nil {}", "effect"},
		{"if mu.TryLock() && a {}", ""},
		{"if <-c {}", ""},
		{"if a && now.Add(-margin).After(t) {}", ""},
		{"if a && calendar.Next(now).IsZero() {}", ""},
		{"if a && errors.As(err, &target) {}", ""},
		{"if a && f(func() { <-c }) {}", ""},

		{"if {", "syntax"},
	} {
		got := ruleNames(t, checkGo("package p\nfunc _() {\n"+s.code+"\n}\n"))
		if got != s.want {
			t.Errorf("%s: found %q, want %q", s.code, got, s.want)
		}
	}
}

func TestPythonRules(t *testing.T) {
	t.Parallel()
	snippets := []snippet{
		{"if a and b and c: pass", ""},
		{"if a and b and c and d: pass", "terms"},
		{"x = (a and\n b and\n c and\n d and e)", "terms"},
		{"while not ((a or b) and not (c or d)): pass", "terms"},
		{"x = [v for v in s if a or b or c or d]", "terms"},
		{"x = a and b and f(c or d)", ""},

		{"a, b = x, y", "assignments"},
		{"a = b = 0", "assignments"},
		{"a, b = b, a + b", "assignments"},
		{"s[i], s[j] = s[j], s[i]", ""},
		{"a, b = f()", ""},
		{"pair = x, y", ""},

		{"if a and (m := f()): pass", "effect"},
		{"x = a or queue.pop() > 1", "effect"},
		{"if (m := f()) and a: pass", ""},
		{"if lock.acquire() and a: pass", ""},
		{"x = a or table.get(k)", ""},
		{"x = a or (lambda: queue.pop())", ""},

		{"\ufeffx = 'é'", ""},
		{"if:", "syntax"},
		{"x = 1\x00", "syntax"},
	}
	var sources []string
	for _, s := range snippets {
		sources = append(sources, s.code)
	}
	findings, err := checkPython(sources)
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range snippets {
		if got := ruleNames(t, findings[i]); got != s.want {
			t.Errorf("%s: found %q, want %q", s.code, got, s.want)
		}
	}
}
