// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestSloppyRedirectsStayUnderTheRules(t *testing.T) {
	t.Parallel()
	x := newWeb(t, &fakeTaker{}, func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case robotsPath:
			w.Header().Set("Location", "/100%-rules")
			w.WriteHeader(http.StatusFound)
		case "/100%-rules":
			fmt.Fprint(w, "User-agent: *\nDisallow: /private")
		case "/go":
			w.Header().Set("Location", req.URL.Query().Get("to"))
			w.WriteHeader(http.StatusFound)
		default:
			fmt.Fprint(w, "got ", req.RequestURI)
		}
	})
	x.client.CheckRedirect = func(req *http.Request, _ []*http.Request) error {
		if !strings.HasPrefix(req.URL.String(), x.base) {
			return http.ErrUseLastResponse
		}
		return nil
	}
	for _, tt := range []struct{ to, want string }{
		{"/50%-off?p=5%", "got /50%25-off?p=5%"},
		{"12:30%", "got /12:30%25"},
		{"/a%2Fb|é", "got /a%2Fb%7C%C3%A9"},
		{"http://b.test/private/50%-off", "does not allow"},
		{"//b.test/private#50%", "does not allow"},
		{"http://%62.test/private", "append the URL"},
	} {
		if resp, got := fetch(t, x.client, "GET", x.base+"/http://a.test/go?to="+url.QueryEscape(tt.to), ""); !strings.Contains(got, tt.want) {
			t.Errorf("%s: %s %s, want %s", tt.to, resp.Status, got, tt.want)
		}
	}
}
