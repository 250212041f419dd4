// SPDX-License-Identifier: Apache-2.0

package console

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func TestChooseLanguage(t *testing.T) {
	for _, tc := range []struct{ accepted, chosen, want string }{
		{"", "", "en"}, {"JA-jp,en;q=0.5", "", "ja"}, {"de, ja;q=0.8", "", "ja"}, {"en-GB,ja", "", "en"}, {"ja", "en", "en"}, {"ja", "xx", "ja"},
	} {
		r := &http.Request{Header: http.Header{"Accept-Language": {tc.accepted}, "Cookie": {languageCookie + "=" + tc.chosen}}}
		if got := chooseLanguage(r).Lang; got != tc.want {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}

func TestJapaneseIsComplete(t *testing.T) {
	translated := regexp.MustCompile(`(?:(?:[{(]|\{- |:?= )t |\.(?:T|invalid|notFound)\()("(?:[^"\\]|\\.)*")`)
	for _, file := range append(must(filepath.Glob("*.go")), must(filepath.Glob("templates/*"))...) {
		for _, match := range translated.FindAllStringSubmatch(string(must(os.ReadFile(file))), -1) {
			text := must(strconv.Unquote(match[1]))
			if got := japanese().catalog[text]; got == "" || strings.Count(got, "%") != strings.Count(text, "%") {
				t.Errorf("%s: %q is translated as %q", file, text, got)
			}
		}
	}
}
