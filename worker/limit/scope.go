// SPDX-License-Identifier: Apache-2.0

package limit

import (
	"cmp"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/pausescope"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// scopeDigits is how much of a credential's digest the coordinator learns: enough to tell credentials apart.
const scopeDigits = 12

var (
	// pathStartRE matches the first two parts of a path that mean something: /api/v3/search, and then /code.
	pathStartRE = lazyregexp.New(`^((?:/(?:api|rest|v?\d[\w.]*))*(?:/[^/]*|$))(?:/[^/]*)?`)
	// resourceRE matches the names of resources that are passed on.
	resourceRE = lazyregexp.New(`^[\w.:/ -]+$`)
)

// resourceGuesser finds the scopes of requests. It learns from responses which paths draw on which of a server's
// resources. The zero value is ready. It is safe for concurrent use.
type resourceGuesser struct{ byPath recentMap[string] }

// listPathStarts returns the host and path of a request, and shorter beginnings of it. The last is its area.
func listPathStarts(req *http.Request) []string {
	starts := []string{req.URL.Host + req.URL.Path}
	for _, start := range pathStartRE.FindStringSubmatch(req.URL.Path) {
		starts = append(starts, req.URL.Host+start)
	}
	return starts
}

// resourceOf returns the quota that a response names, as GitHub's and Discord's do, or "".
func resourceOf(resp *http.Response) string {
	name := cmp.Or(resp.Header.Get("X-Ratelimit-Resource"), resp.Header.Get("Ratelimit-Resource"), resp.Header.Get("X-Ratelimit-Bucket"))
	if len(name) > pausescope.MaxNameBytes || !resourceRE.MatchString(name) {
		return ""
	}
	return name
}

// guessScope returns the scope of a request, with the resource of the most similar path so far.
func (g *resourceGuesser) guessScope(req *http.Request) *volleyv1.PauseScope {
	starts := listPathStarts(req)
	scope := &volleyv1.PauseScope{Credential: quotaOwnerOf(req), Areas: []uint32{crc32.ChecksumIEEE([]byte(starts[len(starts)-1]))}}
	for _, start := range starts {
		scope.Resource = cmp.Or(scope.GetResource(), g.byPath.get(hashText(start)))
	}
	return scope
}

// learn remembers the resource that a response names.
func (g *resourceGuesser) learn(req *http.Request, resp *http.Response) {
	if name := resourceOf(resp); name != "" {
		for _, start := range listPathStarts(req) {
			g.byPath.put(hashText(start), name)
		}
	}
}

// refusedResourceOf returns the resource that a refusal pauses; "": all. A resource of which some remains is not the
// cause, as with GitHub's secondary limits.
func refusedResourceOf(resp *http.Response) string {
	if remaining := resp.Header.Get("X-Ratelimit-Remaining"); remaining != "" && !isExhausted(remaining) {
		return ""
	}
	return resourceOf(resp)
}

// quotaOwnerOf returns PauseScope.credential. Cookies count only where there is nothing else, and signatures never:
// they differ between the requests of one key.
func quotaOwnerOf(req *http.Request) string {
	list := slices.DeleteFunc(listCredentials(req), func(c credential) bool { return hasAnySuffix(strings.ToLower(c.place), []string{"signature", "?sig"}) })
	if len(list) > 1 {
		list = slices.DeleteFunc(list, func(c credential) bool { return c.place == "cookie" })
	}
	digest := digestCredentials(list)
	return digest[:min(len(digest), scopeDigits)]
}
