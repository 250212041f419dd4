// SPDX-License-Identifier: Apache-2.0

package console

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/volley-batch/volley/client"
)

// A page is what a GET shows inside the layout.
type page struct {
	// Template is the name of a file in templates, which is executed with Data.
	Template string
	// Title is for the browser's tab, and already translated.
	Title string
	Data  any
	// Static turns live updates off.
	Static bool
}

// A pageFunc reads a page from the API. Browsers share the result, so it may depend on address and language only.
type pageFunc func(r *request) (*page, error)

// An actionFunc answers a POST. It returns where to go next, as in "jobs/17", and a translated notice to show there.
type actionFunc func(r *request) (next, notice string, err error)

// A fileFunc writes a picture or a download, which the browser never runs as a page.
type fileFunc func(w http.ResponseWriter, r *request) error

// A request comes from a browser that is signed in. The data of a page may embed it for its exported methods.
type request struct {
	*http.Request
	*language
	client  *client.Client
	session Session
	// Root is the path that all pages lie under, with a final slash.
	Root string
	// User and Role are those of the client's credential.
	User, Role string
	// IsFolder is Options.IsFolder.
	IsFolder bool
}

// CanChange reports whether to show buttons. The coordinator decides whether a change is allowed.
func (r *request) CanChange() bool { return r.Role != "viewer" }

// CanOperate is CanChange for the settings of the cluster.
func (r *request) CanOperate() bool { return r.CanChange() && r.Role != "submitter" }

// Query returns a parameter of the address.
func (r *request) Query(name string) string { return strings.TrimSpace(r.URL.Query().Get(name)) }

// With returns the address of this page with other parameters: name, value, name, value. An empty value removes one.
func (r *request) With(pairs ...any) string {
	query := r.URL.Query()
	for i := 0; i+1 < len(pairs); i += 2 {
		name, value := fmt.Sprint(pairs[i]), fmt.Sprint(pairs[i+1])
		query.Set(name, value)
		if value == "" {
			query.Del(name)
		}
	}
	return strings.TrimSuffix("."+r.URL.EscapedPath()+"?"+query.Encode(), "?")
}

// OtherParameters returns those of the address but the named ones.
func (r *request) OtherParameters(names ...string) url.Values {
	query := r.URL.Query()
	for _, name := range names {
		query.Del(name)
	}
	return query
}

// invalid returns the translated error for a wrong parameter.
func (r *request) invalid(format string, args ...any) error {
	return &client.Error{Kind: client.Invalid, Msg: r.T(format, args...)}
}

// notFound returns the translated error for something that does not exist.
func (r *request) notFound(format string, args ...any) error {
	return &client.Error{Kind: client.NotFound, Msg: r.T(format, args...)}
}

// redirect sends the browser to an address of the console, as in "jobs/17".
func redirect(w http.ResponseWriter, r *request, to string) {
	http.Redirect(w, r.Request, r.Root+to, http.StatusSeeOther)
}
