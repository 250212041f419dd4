// SPDX-License-Identifier: Apache-2.0

package image

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type layers = []imagetest.Layer

// hasty tries three times without a pause.
var hasty = network{transport: http.DefaultTransport, stallTimeout: waittest.Patience, pauses: []time.Duration{0, 0}}

func layerWith(text string) imagetest.Layer { return imagetest.Tar(imagetest.File("file", text)) }

func described(l imagetest.Layer) *volleyv1.ImageLayer {
	return &volleyv1.ImageLayer{Digest: l.Digest(), Size: int64(len(l))}
}

func simpleImage(platform string) imagetest.Image {
	return imagetest.Image{Platform: platform, Layers: layers{layerWith(platform)}}
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// inMemory answers all requests by a handler, whatever their host: nothing is dialed.
func inMemory(h http.HandlerFunc) network {
	n := hasty
	n.transport = roundTripper(func(req *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		h(w, req)
		return w.Result(), nil
	})
	return n
}

// withoutLogins hides the logins of whoever runs the test, and returns the new home.
func withoutLogins(t *testing.T) string {
	home := t.TempDir()
	for _, variable := range []string{"HOME", "DOCKER_CONFIG", "XDG_RUNTIME_DIR", "XDG_CONFIG_HOME"} {
		t.Setenv(variable, home)
	}
	t.Setenv("REGISTRY_AUTH_FILE", "")
	t.Setenv("DOCKER_AUTH_CONFIG", "")
	t.Setenv(PlainHTTPVariable, "")
	return home
}

func TestResolve(t *testing.T) {
	t.Parallel()
	r := imagetest.NewRegistry(t)
	amd := simpleImage("linux/amd64")
	amd.Env, amd.Entrypoint, amd.Cmd, amd.User, amd.Directory = []string{"A=1", "UNSET"}, []string{"/init"}, []string{"run"}, "app", "work"
	name := r.Push("team/app:1", simpleImage("linux/amd64/v3"), amd, simpleImage("unknown/unknown"), simpleImage("windows/amd64"),
		simpleImage("linux/arm/v5"), simpleImage("linux/arm/v7"), simpleImage("linux/arm/v6"), simpleImage("linux/arm64/v8"))
	got, err := Resolve(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	layersOf := func(platform string) []*volleyv1.ImageLayer {
		return []*volleyv1.ImageLayer{described(layerWith(platform))}
	}
	path := []string{"PATH=/usr/local/bin:/usr/bin:/bin"}
	want := &volleyv1.Image{Name: name, Digest: got.GetDigest(), Repository: r.Host + "/team/app", Variants: []*volleyv1.ImageVariant{
		{Platform: "linux/amd64", Layers: layersOf("linux/amd64"), Env: []string{"A=1"}, Entrypoint: amd.Entrypoint, Cmd: amd.Cmd, User: "app", Directory: "/work"},
		{Platform: "linux/arm", Layers: layersOf("linux/arm/v7"), Env: path},
		{Platform: "linux/arm64", Layers: layersOf("linux/arm64/v8"), Env: path},
	}}
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Error(diff)
	}

	// The digest wins over a tag that has moved.
	r.Push("team/app:1", simpleImage(""))
	want.Name = "docker://" + name + "@" + got.GetDigest()
	got, err = Resolve(t.Context(), want.GetName())
	if diff := cmp.Diff(want, got, protocmp.Transform()); diff != "" {
		t.Error(err, diff)
	}
	r.SetFault(imagetest.Corrupt().For(want.GetDigest()))
	_, err = Resolve(t.Context(), want.GetName())
	wantError(t, err, "wrong digest")
}

func TestResolveFails(t *testing.T) {
	t.Parallel()
	answer := func(text string) imagetest.Fault {
		return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { fmt.Fprint(w, text) }
	}
	tests := []struct {
		name, platform string
		fault          imagetest.Fault
		want           string
		gets           int
	}{
		{name: "app:2", want: "has no tag 2 of app"},
		{name: "app:1", fault: imagetest.Status(http.StatusBadGateway).Times(2), want: "<nil>", gets: 3},
		{name: "app:1", fault: imagetest.Status(http.StatusBadGateway), want: "answers with HTTP 502 Bad Gateway", gets: 3},
		{name: "app:1", fault: imagetest.Status(http.StatusTooManyRequests), want: "is reached (HTTP 429): wait, or run `docker login 127.", gets: 3},
		{name: "app:1", fault: func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			http.Error(w, `{"errors":[{"code":"DENIED","message":"Accept the licence"}]}`, http.StatusForbidden)
		}, want: `it says "Accept the licence"`, gets: 1},
		{name: "app:1", platform: "windows/amd64", want: `it is not for Linux, but for "windows/amd64"`, gets: 1},
		{name: "app:1", fault: answer(`{"schemaVersion":1}`), want: "schema 1", gets: 1},
		{name: "app:1", fault: answer(`<html>`), want: "its manifest is malformed", gets: 1},
		{name: "app:1", fault: answer(`{"config":{"digest":"x","mediaType":"helm"}}`), want: `an artifact of the type "helm"`, gets: 1},
		{name: "app:1", fault: answer(`{"manifests":[{"digest":"../../x"}]}`), want: `"../../x" is not sha256:`, gets: 1},
	}
	r := imagetest.NewRegistry(t)
	for _, tt := range tests {
		r.Push("app:1", simpleImage(tt.platform))
		r.SetFault(tt.fault)
		before := r.Gets("1")
		_, err := resolve(t.Context(), hasty, cache(""), r.Host+"/"+tt.name)
		if wantError(t, err, tt.want); r.Gets("1")-before != tt.gets {
			t.Errorf("%s: %d requests, want %d", tt.want, r.Gets("1")-before, tt.gets)
		}
	}
}

func TestNoRegistry(t *testing.T) {
	t.Parallel()
	for want, start := range map[string]func(*httptest.Server){
		"it does not answer as a registry does": (*httptest.Server).Start,
		"is not trusted: x509:":                 (*httptest.Server).StartTLS,
		"closed the connection": func(s *httptest.Server) {
			s.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
			s.Start()
		},
	} {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
		start(s)
		t.Cleanup(s.Close)
		_, err := resolve(t.Context(), hasty, cache(""), s.Listener.Addr().String()+"/app")
		wantError(t, err, want)
	}
}

func TestPrivateRegistryIsTriedAgain(t *testing.T) {
	withoutLogins(t)
	n, tries := hasty, 0
	n.transport = roundTripper(func(*http.Request) (*http.Response, error) {
		if tries++; tries == 1 {
			return nil, io.EOF
		}
		return httptest.NewRecorder().Result(), nil
	})
	if _, err := connect(t.Context(), n, "10.0.0.1/app", ""); err != nil {
		t.Error(err)
	}
}

func TestPlatformOfIndexCounts(t *testing.T) {
	t.Parallel()
	files := imagetest.OCILayout(imagetest.Tag("app", simpleImage("linux/amd64"), simpleImage("linux/arm64")))
	index := strings.Replace(files[len(files)-2].Data, "amd64", "s390x", 1)
	f, err := openFiles(t.Context(), imagetest.WriteDir(t, t.TempDir(), files...), true, "")
	if err != nil {
		t.Fatal(err)
	}
	defer f.close() //nolint:errcheck // only read
	variants, err := readVariants(t.Context(), f, []byte(index))
	if got := imagespec.Platforms(&volleyv1.Image{Variants: variants}); fmt.Sprint(got) != "[linux/arm64 linux/s390x]" {
		t.Error(got, err)
	}
}

func TestUnchangedTagIsNotPulledAgain(t *testing.T) {
	withoutLogins(t)
	r := imagetest.NewRegistry(t)
	n, c := hasty, newCache(t.TempDir())
	n.transport = roundTripper(func(req *http.Request) (*http.Response, error) {
		req = req.Clone(req.Context())
		req.URL.Scheme, req.URL.Host = "http", r.Host
		resp, err := http.DefaultTransport.RoundTrip(req)
		if err == nil {
			resp.Request = nil // or the registry would count as plain
		}
		return resp, err
	})
	for _, step := range []struct {
		platform string
		gets     int
	}{{"linux/arm", 1}, {"linux/arm", 1}, {"linux/386", 2}} {
		r.Push("app:1", simpleImage(step.platform))
		img, err := resolve(t.Context(), n, c, "registry.invalid/app:1")
		if imagespec.Variant(img, step.platform) == nil || r.Gets("1") != step.gets {
			t.Errorf("%v: %v, %v after %d requests", step, img, err, r.Gets("1"))
		}
	}
}

func TestLogins(t *testing.T) {
	r := imagetest.NewRegistry(t)
	name := r.Push("team/app", simpleImage("linux/arm"))
	r.RequireLogin("ada", "secret")
	auths := func(key, password string) string {
		return fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, key, base64.StdEncoding.EncodeToString([]byte("ada:"+password)))
	}
	docker := func(text string) imagetest.Entry { return imagetest.File("config.json", text) }
	podman := func(text string) imagetest.Entry { return imagetest.File("containers/auth.json", text) }
	helper := imagetest.File("docker-credential-own", "#!/bin/sh\necho '{\"Username\":\"ada\",\"Secret\":\"secret\"}'\n").WithMode(0o755)
	for what, tt := range map[string]struct {
		files []imagetest.Entry
		want  string
	}{
		"none":            {nil, "the repository team/app does not exist, or needs a login; run `docker login " + r.Host + "`"},
		"Docker":          {[]imagetest.Entry{docker(auths(r.Host, "secret"))}, ""},
		"wrong":           {[]imagetest.Entry{docker(auths(r.Host, "old"))}, "the login is wrong or has expired"},
		"helper":          {[]imagetest.Entry{docker(`{"credsStore":"own"}`), helper}, ""},
		"missing helper":  {[]imagetest.Entry{docker(`{"credsStore":"own"}`)}, `"docker-credential-own": executable file not found`},
		"other namespace": {entries{podman(auths(r.Host+"/other", "secret"))}, "or needs a login"},
		"URL as key":      {entries{docker(auths("https://"+r.Host+"/v1/", "secret"))}, ""},
		"stale Docker":    {entries{docker(auths(r.Host, "old")), podman(auths(r.Host, "secret"))}, ""},
		"podman's helper": {entries{docker(`{}`), podman(`{"credHelpers":{"` + r.Host + `":"own"}}`), helper}, ""},
		"podman":          {[]imagetest.Entry{docker(`{}`), imagetest.File("containers/auth.json", auths(r.Host+"/team", "secret"))}, ""},
	} {
		t.Run(what, func(t *testing.T) {
			t.Setenv("PATH", imagetest.WriteDir(t, withoutLogins(t), tt.files...))
			img, err := Resolve(t.Context(), name)
			if tt.want != "" {
				wantError(t, err, tt.want)
				return
			}
			login, loginErr := Login(t.Context(), img)
			if err != nil || loginErr != nil {
				t.Fatal(err, loginErr)
			}
			// A worker has only the secret.
			withoutLogins(t)
			if _, err := readLayer(t, img.GetRepository(), login, layerWith("linux/arm")); err != nil {
				t.Error(err)
			}
			_, err = Login(t.Context(), img)
			wantError(t, err, "you have no login for "+r.Host)
		})
	}

	r.RequireLogin("", "")
	if err := os.WriteFile(filepath.Join(withoutLogins(t), "config.json"), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Resolve(t.Context(), name); err != nil {
		t.Errorf("a public image, with a broken configuration: %v", err)
	}
}

// With basic authentication there is no token, so only a request shows that a login is wrong.
func TestOrderOfLogins(t *testing.T) {
	imagetest.WriteDir(t, withoutLogins(t),
		imagetest.File("config.json", `{"auths":{"registry.invalid":{"username":"docker","password":"x"}}}`),
		imagetest.File("containers/auth.json", `{"auths":{"registry.invalid":{"username":"host","password":"x"},
			"registry.invalid/team":{"username":"team","password":"x"},"registry.invalid/tea":{"username":"other","password":"x"}}}`))
	var tried []string
	n := inMemory(func(w http.ResponseWriter, req *http.Request) {
		if user, _, ok := req.BasicAuth(); ok {
			tried = append(tried, user)
		}
		w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
		w.WriteHeader(http.StatusUnauthorized)
	})
	_, err := resolve(t.Context(), n, cache(""), "registry.invalid/team/app")
	if wantError(t, err, "the login is wrong"); fmt.Sprint(tried) != "[team docker host]" {
		t.Errorf("tried %v", tried)
	}
}

func TestCertificateAuthorityOfRegistry(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	s.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)
	s.StartTLS()
	t.Cleanup(s.Close)
	host, certificate := s.Listener.Addr().String(), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
	for dir, want := range map[string]string{"containers/certs.d/" + host: "<nil>", "certs.d/" + host: "<nil>", "certs.d/other.invalid": "is not trusted"} {
		imagetest.WriteDir(t, withoutLogins(t), imagetest.File(dir+"/ca.crt", string(certificate)))
		_, err := connect(t.Context(), hasty, host+"/app", "")
		wantError(t, err, want)
	}
}

func readLayer(t *testing.T, repository, login string, l imagetest.Layer) ([]byte, error) {
	r, err := openLayer(t.Context(), hasty, repository, login, described(l))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func TestDownloadGoesOn(t *testing.T) {
	t.Parallel()
	l := layerWith(strings.Repeat("0123456789", 1000))
	cutOnce := imagetest.Cut(1000).Times(1)
	for what, tt := range map[string]struct {
		fault imagetest.Fault
		gets  int
	}{
		"more breaks than tries": {imagetest.Cut(1000), len(l)/1000 + 1},
		"no ranges": {func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
			req.Header.Del("Range")
			cutOnce(w, req, registry)
		}, 2},
	} {
		r := imagetest.NewRegistry(t)
		repository := r.Push("app", imagetest.Image{Layers: layers{l}})
		r.SetFault(tt.fault)
		if got, err := readLayer(t, repository, "", l); err != nil || !bytes.Equal(got, l) || r.Gets(l.Digest()) != tt.gets {
			t.Errorf("%s: %d bytes in %d requests, %v", what, len(got), r.Gets(l.Digest()), err)
		}
	}
}

func TestRegistryStalls(t *testing.T) {
	t.Parallel()
	for _, inBody := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := network{stallTimeout: StallTimeout, transport: roundTripper(func(req *http.Request) (*http.Response, error) {
				if req.URL.Path == "/v2/" {
					return httptest.NewRecorder().Result(), nil
				}
				if !inBody {
					<-req.Context().Done()
					return nil, errors.New("cancelled")
				}
				body, w := io.Pipe()
				go func() {
					// Slow is not stalled.
					for range 5 {
						time.Sleep(StallTimeout - time.Second)
						fmt.Fprint(w, "x")
					}
					<-req.Context().Done()
					w.CloseWithError(errors.New("cancelled"))
				}()
				return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
			})}
			r, err := openLayer(t.Context(), n, "registry.invalid/app", "{}", described(layerWith("")))
			want := "registry.invalid: nothing was received for 30s"
			if inBody {
				_, err = io.ReadAll(r)
				want = "the download stopped after 5 of 1536 bytes: " + want
			}
			wantError(t, err, want)
		})
	}
}

func TestPlainHTTP(t *testing.T) {
	withoutLogins(t)
	n := hasty
	n.transport = roundTripper(func(req *http.Request) (*http.Response, error) {
		if req.URL.Scheme == "https" {
			return nil, tls.RecordHeaderError{Msg: "not TLS"}
		}
		return httptest.NewRecorder().Result(), nil
	})
	// The library would use plain HTTP for private addresses.
	for _, host := range []string{"registry.invalid:5000", "10.0.0.1:5000"} {
		t.Setenv(PlainHTTPVariable, "other.invalid")
		_, err := connect(t.Context(), n, host+"/app", "")
		wantError(t, err, "has no TLS: to use plain HTTP, set "+PlainHTTPVariable+"="+host)
		t.Setenv(PlainHTTPVariable, "other.invalid, "+host)
		if _, err := connect(t.Context(), n, host+"/app", ""); err != nil {
			t.Error(err)
		}
	}
}

func TestRedirects(t *testing.T) {
	t.Parallel()
	l := layerWith("")
	for target, want := range map[string]string{
		"https://store.invalid": "<nil>",
		"http://store.invalid":  "plain HTTP is used only for",
		"https://[fe80::1]":     "is a link-local address",
	} {
		n := inMemory(func(w http.ResponseWriter, req *http.Request) {
			switch {
			case req.URL.Path == "/layer" && req.Header.Get("Authorization") != "":
				t.Errorf("%s got the login", target)
			case strings.Contains(req.URL.Path, "/blobs/"):
				http.Redirect(w, req, target+"/layer?signature=secret", http.StatusFound)
			}
		})
		_, err := openLayer(t.Context(), n, "registry.invalid/app", `{"username":"a","password":"b"}`, described(l))
		if wantError(t, err, want); strings.Contains(fmt.Sprint(err), "secret") {
			t.Errorf("the error shows the signature: %v", err)
		}
	}
}

func TestRegistryAsksForPause(t *testing.T) {
	withoutLogins(t)
	layer := layerWith("x")
	for _, tt := range []struct {
		path             string
		status, refusals int
		retryAfter, want string
		waited           time.Duration
	}{
		{layer.Digest(), 429, 1, "9", "<nil>", 9 * time.Second},
		{layer.Digest(), 503, 1, "Sat, 01 Jan 2000 00:00:40 GMT", "<nil>", 40 * time.Second},
		{"/token", 429, 6, "2", "<nil>", 12 * time.Second},
		{"/v2/", 429, 1, "3", "<nil>", 3 * time.Second},
		{layer.Digest(), 429, 4, "", "<nil>", 15 * time.Second},
		{layer.Digest(), 429, 99, "", "rate limit", 15 * time.Second},
		{layer.Digest(), 429, 99, "25", "waits at most 1m0s", 50 * time.Second},
		{layer.Digest(), 429, 1, "3600", "a pause of 1h0m0s", 0},
		{layer.Digest(), 404, 1, "9", "does not have it", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := inMemory(func(w http.ResponseWriter, req *http.Request) {
				switch {
				case strings.HasSuffix(req.URL.Path, tt.path) && tt.refusals > 0:
					tt.refusals--
					w.Header().Set("Retry-After", tt.retryAfter)
					w.WriteHeader(tt.status)
				case req.URL.Path == "/v2/":
					w.Header().Set("WWW-Authenticate", `Bearer realm="https://registry.test/token"`)
					w.WriteHeader(http.StatusUnauthorized)
				default:
					fmt.Fprint(w, `{"token": "t"}`)
				}
			})
			n.patience = time.Minute
			start := time.Now()
			body, err := openLayer(t.Context(), n, "registry.test/app", "", described(layer))
			if err == nil {
				err = body.Close()
			}
			wantError(t, err, tt.want)
			if waited := time.Since(start); waited != tt.waited {
				t.Errorf("%+v: waited %v", tt, waited)
			}
		})
	}
}

func TestArtifactsInIndex(t *testing.T) {
	withoutLogins(t)
	blobs := map[string]string{}
	store := func(text string) string {
		digest := digestOf([]byte(text))
		blobs[digest] = text
		return digest
	}
	entry := func(fields, configType, layerType string) string {
		digest := store(fmt.Sprintf(`{"config": {"mediaType": %q, "digest": %q}, "layers": [{"mediaType": %q, "digest": %q, "size": 1}]}`,
			configType, store(`{"os": "linux", "architecture": "amd64"}`), layerType, store(fields+configType+layerType)))
		return fmt.Sprintf(`{%s "digest": %q, "platform": {"os": "linux", "architecture": "amd64"}}`, fields, digest)
	}
	n := inMemory(func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, blobs[filepath.Base(req.URL.Path)]) })
	image := entry("", "", "layer.tar")
	for _, artifact := range []string{
		entry(`"artifactType": "application/vnd.amazon.soci.index.v2+json",`, "", "layer.tar"),
		entry(`"mediaType": "application/xml",`, "", "layer.tar"),
		entry("", "application/vnd.oci.empty.v1+json", "layer.tar"),
		entry("", "", "application/vnd.in-toto+json"),
	} {
		for _, list := range []string{image + "," + artifact, artifact + "," + image, artifact} {
			blobs["1"] = `{"manifests": [` + list + `]}`
			img, err := resolve(t.Context(), n, cache(""), "registry.test/app:1")
			if (err != nil) != (list == artifact) || err == nil && img.GetVariants()[0].GetLayers()[0].GetDigest() != store("layer.tar") {
				t.Errorf("%s: %v, %v", list, img, err)
			}
		}
	}
}

func TestPauseIsAnnounced(t *testing.T) {
	withoutLogins(t)
	r := imagetest.NewRegistry(t)
	name := r.Push("app:1", simpleImage(""))
	r.SetFault(imagetest.Status(http.StatusTooManyRequests))
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	_, err := Resolve(WithPauseNote(ctx, func(note string) { cancel(errors.New(note)) }), name)
	wantError(t, err, r.Host+" asks for a pause: trying again in")
}
