// SPDX-License-Identifier: Apache-2.0

package imagestore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/image"
	"github.com/volley-batch/volley/internal/image/imagespec"
	"github.com/volley-batch/volley/internal/image/imagetest"
	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/diskspace"
)

type layers = []imagetest.Layer

func openStore(t *testing.T, o Options) *Store {
	t.Helper()
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func push(t *testing.T, r *imagetest.Registry, name string, images ...imagetest.Image) *volleyv1.Image {
	t.Helper()
	img, err := image.Resolve(t.Context(), r.Push(name, images...))
	if err != nil {
		t.Fatal(err)
	}
	return img
}

func acquire(t *testing.T, s *Store, img *volleyv1.Image) *Image {
	t.Helper()
	held, err := s.Acquire(t.Context(), img, "")
	if err != nil {
		t.Fatal(err)
	}
	return held
}

func idOf(img *volleyv1.Image) string {
	return imagespec.ID(imagespec.Variant(img, "linux/"+runtime.GOARCH))
}

// blobs stands for the coordinator.
type blobs map[string]imagetest.Layer

func (b blobs) add(name string, all ...imagetest.Layer) *volleyv1.Image {
	v := &volleyv1.ImageVariant{Platform: "linux/" + runtime.GOARCH}
	for _, l := range all {
		b[l.Digest()], v.Layers = l, append(v.Layers, &volleyv1.ImageLayer{Digest: l.Digest(), Size: int64(len(l))})
	}
	return &volleyv1.Image{Name: name, Digest: all[0].Digest(), Variants: []*volleyv1.ImageVariant{v}}
}

// addSized adds an image of 100 KiB.
func (b blobs) addSized(name string) *volleyv1.Image {
	return b.add(name, imagetest.Tar(file(name, strings.Repeat("x", 96<<10))))
}

func (b blobs) open(_ context.Context, sum []byte) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(b[imagespec.FormatDigest(sum)])), nil
}

// present returns the sorted names of the images when the store is at rest, and checks that the disk has no others.
func present(t *testing.T, s *Store) string {
	t.Helper()
	s.background.Wait()
	var names []string
	for _, img := range s.Status().GetImages() {
		if img.GetState() == volleyv1.NodeImageState_NODE_IMAGE_STATE_READY {
			names = append(names, img.GetName())
		}
	}
	if found, err := os.ReadDir(s.options.Dir); err != nil || len(found) != len(names) {
		t.Errorf("ready are %q, on the disk are %v (%v)", names, found, err)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func wantFailure(t *testing.T, s *Store, img *volleyv1.Image, login, want string) {
	t.Helper()
	_, err := s.Acquire(t.Context(), img, login)
	if got := fmt.Sprint(err); !strings.HasPrefix(got, errorPrefix+img.GetName()+": ") || !strings.Contains(got, want) {
		t.Errorf("error: %s, want %q", got, want)
	}
	if got := present(t, s); got != "" {
		t.Errorf("ready after a failure: %s", got)
	}
}

func TestPull(t *testing.T) {
	t.Parallel()
	r, s := imagetest.NewRegistry(t), openStore(t, Options{})
	again := imagetest.Tar(file("again", "1"))
	own := layers{
		imagetest.Tar(dir("bin"), file("bin/su", "su").WithMode(0o4755), file("gone", "1"), file("d/old", "1")).Gzip(),
		again,
		imagetest.Tar(hardlink("su", "bin/su"), whiteout("gone"), whiteout("again"), opaque("d")).Zstd(),
		imagetest.Tar().Gzip(),
		again,
	}
	other := imagetest.Tar(file("other", ""))
	img := push(t, r, "app:1", imagetest.Image{Platform: "linux/s390x", Layers: layers{other}}, imagetest.Image{Layers: own})

	// The lowest layer comes only when another was asked for: they are downloaded side by side.
	resume := make(chan struct{})
	r.SetFault(imagetest.Stall(10, resume).For(own[0].Digest()))
	held := make([]*Image, 20)
	var callers sync.WaitGroup
	for i := range held {
		callers.Go(func() {
			var err error
			if held[i], err = s.Acquire(t.Context(), proto.CloneOf(img), ""); err != nil {
				t.Error(err)
			}
		})
	}
	rest := int64(len(own[1]) + len(own[2]) + len(own[3]))
	waittest.Until(t, "all but the lowest layer", func() bool {
		images := s.Status().GetImages()
		return len(images) == 1 && images[0].GetState() == volleyv1.NodeImageState_NODE_IMAGE_STATE_PULLING &&
			images[0].GetDoneBytes() == rest+10 && images[0].GetTotalBytes() == rest+int64(len(own[0]))
	})
	close(resume)
	if callers.Wait(); t.Failed() {
		return
	}
	root := held[0].Root
	if got, want := list(t, root), "again=1 bin/ bin/su=su(-rwxr-xr-x) d/ su=su(-rwxr-xr-x)"; got != want {
		t.Errorf("files: %s, want %s", got, want)
	}
	checkLinksAndTimes(t, root)
	for _, l := range own {
		if n := r.Gets(l.Digest()); n != 1 {
			t.Errorf("a layer was pulled %d times", n)
		}
	}
	if got := s.Status().GetImages()[0]; !got.GetInUse() || got.GetDiskBytes() != 5*blockBytes || got.GetDigest() != img.GetDigest() {
		t.Errorf("status: %v", got)
	}
	if left, _ := os.ReadDir(filepath.Dir(root)); len(left) != 2 {
		t.Errorf("the directory of the image has %v", left)
	}
}

// checkLinksAndTimes wants su and bin/su to be one file, and the times of the archive.
func checkLinksAndTimes(t *testing.T, root string) {
	t.Helper()
	var infos []os.FileInfo
	for _, name := range []string{"su", "bin/su", "bin"} {
		info, err := os.Stat(filepath.Join(root, name))
		if err != nil || info.ModTime().Unix() != imagetest.ModTime {
			t.Fatalf("%s: %v, %v", name, info, err)
		}
		infos = append(infos, info)
	}
	if !os.SameFile(infos[0], infos[1]) {
		t.Error("a hard link has become a copy")
	}
}

//test:system
func TestTenThousandFiles(t *testing.T) {
	t.Parallel()
	var all entries
	for i := range 10_000 {
		all = append(all, file(fmt.Sprintf("d%d/%d", i/100, i), fmt.Sprint(i)))
	}
	img := push(t, imagetest.NewRegistry(t), "many", imagetest.Image{Layers: layers{imagetest.Tar(all...).Gzip()}})
	root := acquire(t, openStore(t, Options{}), img).Root
	for _, e := range all {
		if data, err := os.ReadFile(filepath.Join(root, e.Name)); string(data) != e.Data {
			t.Fatalf("%s: %q, %v", e.Name, data, err)
		}
	}
}

func TestPullFails(t *testing.T) {
	t.Parallel()
	good, layer := imagetest.Tar(file("a", "1")), imagetest.Tar(file("b", strings.Repeat("x", 4000)))
	stopped := func(w http.ResponseWriter, req *http.Request, registry http.Handler) {
		if req.Header.Get("Range") != "" {
			panic(http.ErrAbortHandler)
		}
		imagetest.Cut(1000)(w, req, registry)
	}
	tests := []struct {
		name            string
		layer           imagetest.Layer
		fault           imagetest.Fault
		platform, login string
		want            string
	}{
		{name: "wrong digest", layer: layer, fault: imagetest.Corrupt(), want: "layer " + imagespec.ShortDigest(layer.Digest()) + ": wrong digest"},
		{name: "deleted layer", layer: layer, fault: imagetest.Status(http.StatusNotFound), want: "does not have it"},
		{name: "the registry stops", layer: layer, fault: stopped, want: "the download stopped after 1000 of 5632 bytes"},
		{name: "wrong login", layer: layer, login: `{"username":"ada","password":"old"}`, want: "denies access (HTTP 401) with the submitter's login"},
		{name: "no login", layer: layer, fault: imagetest.Status(http.StatusForbidden), want: "the worker has no valid login; to use yours, write `login: submitter`"},
		{name: "other architecture", layer: layer, platform: "linux/s390x", want: "it is for linux/s390x, and this node is linux/" + runtime.GOARCH},
		{name: "no archive", layer: bytes.Repeat([]byte("text"), 200), want: "it is no tar archive"},
		{name: "half an archive", layer: layer[:2000], want: "it is no complete tar archive"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := imagetest.NewRegistry(t)
			img := push(t, r, "app", imagetest.Image{Platform: tt.platform, Layers: layers{good, tt.layer}})
			if tt.fault != nil {
				r.SetFault(tt.fault.For(tt.layer.Digest()))
			}
			if tt.login != "" {
				r.RequireLogin("ada", "new")
			}
			wantFailure(t, openStore(t, Options{}), img, tt.login, tt.want)
		})
	}
}

func TestFailureIsRememberedForOneJob(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var tries atomic.Int64
		s := openStore(t, Options{OpenBlob: func(context.Context, []byte) (io.ReadCloser, error) {
			tries.Add(1)
			return nil, errors.New("no such blob")
		}})
		img := blobs{}.addSized("a")
		step := func(img *volleyv1.Image, want int64) {
			t.Helper()
			if wantFailure(t, s, img, "", "from the coordinator: no such blob"); tries.Load() != want {
				t.Errorf("%d tries, want %d", tries.Load(), want)
			}
		}
		step(img, 1)
		step(img, 1)
		step(proto.CloneOf(img), 2)
		step(img, 2)
		time.Sleep(failureMemory)
		step(img, 3)
		if got := s.Status().GetImages(); len(got) != 1 || !strings.HasSuffix(got[0].GetError(), "no such blob") {
			t.Errorf("status: %v", got)
		}
		time.Sleep(failureShown)
		if got := s.Status().GetImages(); len(got) != 0 {
			t.Errorf("status much later: %v", got)
		}
	})
}

func TestWrongLoginFailsOnlyItsOwnJob(t *testing.T) {
	t.Parallel()
	r, located := imagetest.NewRegistry(t), make(chan struct{})
	s := openStore(t, Options{Locate: func(context.Context, string, error) (io.ReadCloser, int64, error) {
		<-located
		return nil, 0, nil
	}})
	img := push(t, r, "app", imagetest.Image{Layers: layers{imagetest.Tar(file("a", "1"))}})
	r.RequireLogin("ada", "new")
	var callers sync.WaitGroup
	for i, password := range []string{"old", "new"} {
		callers.Go(func() {
			_, err := s.Acquire(t.Context(), img, `{"username":"ada","password":"`+password+`"}`)
			if err != nil && password == "new" {
				t.Error(err)
			}
		})
		waittest.Until(t, "the caller waits", func() bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.entries[idOf(img)] != nil && s.entries[idOf(img)].holds == i+1
		})
	}
	close(located)
	callers.Wait()
}

func TestBlobIsReadAgain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, tries := blobs{}, 0
		img := b.add("a", imagetest.Tar(file("a", "1")))
		s := openStore(t, Options{OpenBlob: func(ctx context.Context, sum []byte) (io.ReadCloser, error) {
			whole, _ := b.open(ctx, sum)
			switch tries++; tries {
			case 1:
				return io.NopCloser(io.MultiReader(io.LimitReader(whole, 700), iotest.ErrReader(errors.New("new leader")))), nil
			case 2:
				stalled, _ := io.Pipe()
				return stalled, nil
			}
			return whole, nil
		}})
		if got := list(t, acquire(t, s, img).Root); got != "a=1" || tries != 3 {
			t.Errorf("%s after %d tries", got, tries)
		}
	})
}

func TestTransferEndsWithItsLastCaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openStore(t, Options{OpenBlob: func(context.Context, []byte) (io.ReadCloser, error) {
			stalled, _ := io.Pipe()
			return stalled, nil
		}})
		img := blobs{}.addSized("a")
		for _, patience := range []time.Duration{time.Second, 3 * time.Second} {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				if _, err := s.Acquire(ctx, img, ""); !errors.Is(err, context.DeadlineExceeded) {
					t.Error(err)
				}
			}()
		}
		time.Sleep(2 * time.Second)
		if err := s.Remove(idOf(img)); !errors.Is(err, ErrInUse) {
			t.Errorf("with one caller left: %v", err)
		}
		time.Sleep(2 * time.Second)
		if got := s.Status().GetImages(); len(got) != 0 || present(t, s) != "" {
			t.Errorf("with none left: %v", got)
		}
	})
}

func TestSpaceIsBounded(t *testing.T) {
	t.Parallel()
	b := blobs{}
	s := openStore(t, Options{OpenBlob: b.open, MaxBytes: 250 << 10})
	want := func(names string) {
		t.Helper()
		if got := present(t, s); got != names {
			t.Errorf("present: %s, want %s", got, names)
		}
	}
	for _, name := range []string{"a", "b", "a", "c"} {
		acquire(t, s, b.addSized(name)).Release()
	}
	want("a c")
	heldA, heldC := acquire(t, s, b.addSized("a")), acquire(t, s, b.addSized("c"))
	acquire(t, s, b.addSized("d"))
	want("a c d")
	if err := s.Remove(idOf(b.addSized("a"))); !errors.Is(err, ErrInUse) {
		t.Errorf("removing a held image: %v", err)
	}
	heldC.Release()
	heldC.Release()
	want("a d")
	heldA.Release()
	for _, wantErr := range []error{nil, ErrNotFound} {
		if err := s.Remove(idOf(b.addSized("a"))); !errors.Is(err, wantErr) {
			t.Errorf("removing: %v, want %v", err, wantErr)
		}
	}
	want("d")
}

func TestNextProcess(t *testing.T) {
	t.Parallel()
	b, top := blobs{}, t.TempDir()
	s := openStore(t, Options{Dir: top, OpenBlob: b.open})
	for _, name := range []string{"a", "b", "c"} {
		acquire(t, s, b.addSized(name))
	}
	s.Close()
	imagetest.WriteDir(t, s.partPath(), file("rootfs/half", ""), file("layer-0", ""))

	s = openStore(t, Options{Dir: top, MaxBytes: 1})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	held, err := s.Acquire(ended, b.addSized("b"), "")
	if err != nil {
		t.Fatal(err)
	}
	held.Release()
	if got := present(t, s); got != "a b c" || s.Status().GetImages()[0].GetDiskBytes() != 100<<10 {
		t.Errorf("present: %s; %v", got, s.Status())
	}
	s.options.OpenBlob = b.open
	acquire(t, s, b.addSized("d")).Release()
	if got := present(t, s); got != "d" {
		t.Errorf("present after a pull: %s", got)
	}
}

func TestArchiveBomb(t *testing.T) {
	t.Parallel()
	b := blobs{}
	img := b.add("bomb", imagetest.Tar(file("zeros", string(make([]byte, 2<<20)))).Zstd())
	for want, free := range map[string]diskspace.Free{
		"2.0 MiB more are needed, 65.0 MiB are free, and 64.0 MiB must stay free": {Bytes: 65 << 20, Inodes: -1},
		"only 900 inodes are free": {Bytes: 1 << 40, Inodes: 900},
	} {
		s := openStore(t, Options{OpenBlob: b.open})
		s.space.stat = func(string) (diskspace.Free, error) { return free, nil }
		wantFailure(t, s, img, "", "no space left on the disk of "+s.options.Dir+": "+want)
	}
}

func TestCopyFromPeer(t *testing.T) {
	t.Parallel()
	b := blobs{}
	img := b.add("app", imagetest.Tar(dir("bin"), file("bin/su", "su").WithMode(0o755), hardlink("su", "bin/su"), symlinkTo("l", "/bin"), file("dev/x", "1"), dir("tmp").WithMode(0o1777)))
	peer, other := openStore(t, Options{OpenBlob: b.open}), b.addSized("other")
	want := list(t, acquire(t, peer, img).Root)
	acquire(t, peer, other)
	var whole, wrong bytes.Buffer
	if err := errors.Join(peer.Export(t.Context(), idOf(img), &whole), peer.Export(t.Context(), idOf(other), &wrong)); err != nil {
		t.Fatal(err)
	}
	if err := peer.Export(t.Context(), "..", io.Discard); !errors.Is(err, ErrNotFound) {
		t.Errorf("export of no image: %v", err)
	}
	changed := bytes.Replace(whole.Bytes(), []byte("\x00su\x00"), []byte("\x00us\x00"), 1)
	tests := []struct {
		name     string
		copies   [][]byte
		wantPull bool
	}{
		{"whole", [][]byte{whole.Bytes()}, false},
		{"cut between two files, then changed", [][]byte{whole.Bytes()[:512], changed, whole.Bytes()}, false},
		{"always broken", [][]byte{wrong.Bytes(), whole.Bytes()[:700], {}}, true},
		{"no peer", [][]byte{nil}, true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			asked, pulled := 0, false
			var s *Store
			s = openStore(t, Options{
				OpenBlob: func(ctx context.Context, sum []byte) (io.ReadCloser, error) {
					pulled = true
					return b.open(ctx, sum)
				},
				Locate: func(_ context.Context, id string, failed error) (io.ReadCloser, int64, error) {
					now := s.Status().GetImages()[0]
					if now.GetId() != id || now.GetState() != volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING || (failed != nil) != (asked > 0) {
						t.Errorf("call %d after %v: %v", asked, failed, now)
					}
					if asked++; tt.copies[asked-1] == nil {
						return nil, 0, nil
					}
					return io.NopCloser(bytes.NewReader(tt.copies[asked-1])), 1, nil
				},
			})
			root := acquire(t, s, img).Root
			if got := list(t, root); got != want || asked != len(tt.copies) || pulled != tt.wantPull {
				t.Errorf("asked %d times, pulled: %v; files %s, want %s", asked, pulled, got, want)
			}
			checkLinksAndTimes(t, root)
		})
	}
}
