// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore/s3test"
)

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got the error %v, want one with %q", err, part)
		}
	}
}

// TestGateway runs against a real server, which checks signatures.
//
//test:system
func TestGateway(t *testing.T) {
	server := s3test.Start(t)
	server.Setenv()
	server.Bucket("data")
	api := server.Client()
	put := func(key string, content []byte) {
		t.Helper()
		if _, err := api.PutObject(t.Context(), &s3.PutObjectInput{Bucket: aws.String("data"), Key: &key, Body: bytes.NewReader(content)}); err != nil {
			t.Fatal(err)
		}
	}
	one := func(key string) Object {
		t.Helper()
		objects, err := List(t.Context(), "s3://data/"+key)
		if err != nil || len(objects) != 1 || objects[0].URL != "s3://data/"+key {
			t.Fatalf("%s: %v, %v", key, objects, err)
		}
		return objects[0]
	}
	for _, key := range []string{"img/a b+c%20#?.jpg", "img/a.png", "img/sub/猫.jpg", "img/.hidden.jpg", "img/x[1].txt", "img/x1.txt", "odd/{a,b}1", "odd/a2"} {
		put(key, []byte(key))
	}
	put("img/empty/", nil)

	t.Run("patterns", func(t *testing.T) {
		for pattern, want := range map[string][]string{
			"img/**/*.jpg":    {"img/a b+c%20#?.jpg", "img/sub/猫.jpg"},
			"img/*.{png,jpg}": {"img/a b+c%20#?.jpg", "img/a.png"},
			"img/*/**":        {"img/sub/猫.jpg"},
			"img/x[1].txt":    {"img/x[1].txt"},
			"img/sub/猫.jpg":   {"img/sub/猫.jpg"},
			"odd/{a,b}*":      {"odd/{a,b}1"},
		} {
			objects, err := List(t.Context(), "s3://data/"+pattern)
			var got []string
			for _, o := range objects {
				var content strings.Builder
				if err := Download(t.Context(), o, &content); err != nil || content.String() != o.Key {
					t.Errorf("%s has %q, %v", o.URL, content.String(), err)
				}
				got = append(got, o.Key)
			}
			if diff := cmp.Diff(want, got); err != nil || diff != "" {
				t.Errorf("%s: %v\n%s", pattern, err, diff)
			}
		}
	})

	// Download would hide a wrong signature, by asking again through the SDK.
	t.Run("direct requests", func(t *testing.T) {
		if err := Download(t.Context(), one("img/a.png"), io.Discard); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"img/a b+c%20#?.jpg", "img/sub/猫.jpg", "img/x[1].txt", "odd/{a,b}1"} {
			body := OwnClient().direct.get(t.Context(), "data", key, one(key))
			if body == nil {
				t.Fatalf("%s was refused", key)
			}
			if content, err := io.ReadAll(body); err != nil || string(content) != key {
				t.Errorf("%s has %q, %v", key, content, err)
			}
			body.Close()
		}
	})

	t.Run("nothing to map", func(t *testing.T) {
		for url, want := range map[string]string{
			"s3://nowhere/*.jpg":              `bucket "nowhere" was looked for at http://127.`,
			"s3://nowhere/d.csv":              `bucket "nowhere" was looked for at http://127.`,
			"s3://data/img/*.gif":             `no object matches this pattern; bucket data has keys such as "img/`,
			"s3://data/*.jpg":                 `has keys such as "img/`,
			"s3://data/images/*":              `has no key that begins with "images/"`,
			"s3://data/d.csv":                 "no such object in bucket data",
			"s3://data/img":                   `write "s3://data/img/*"`,
			"s3://data":                       `write "s3://data/*"`,
			"s3://data/**.jpg":                "whole path element",
			"s3://data/[a":                    "unclosed",
			"s3://*/a":                        "not the name of a bucket",
			"s3://me:password@data/a":         "begins with the bucket",
			"s3://data/*.jpg?region=us-west1": "has no query",
		} {
			_, err := List(t.Context(), url)
			wantError(t, err, want)
		}
	})

	t.Run("wrong credentials", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "wrong")
		for _, key := range []string{"img/*", "img/a.png"} {
			_, err := List(t.Context(), "s3://data/"+key)
			wantError(t, err, "bucket data: access denied (SignatureDoesNotMatch", "the access key volley was used")
			if strings.Contains(err.Error(), ", request ") {
				t.Errorf("it differs from request to request: %v", err)
			}
		}
		t.Setenv("AWS_ACCESS_KEY_ID", "mistyped")
		_, mistyped := List(t.Context(), "s3://data/img/*")
		wantError(t, mistyped, "access denied", "the access key mistyped was used")
		t.Setenv("AWS_ACCESS_KEY_ID", "")
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		_, err := List(t.Context(), "s3://data/img/*")
		wantError(t, err, "AccessDenied", "no credentials were found: set AWS_ACCESS_KEY_ID")
	})

	t.Run("the submitter's credentials", func(t *testing.T) {
		o := one("img/a.png")
		found, err := ExportCredentials(t.Context())
		if err != nil || !found.Expires.IsZero() {
			t.Fatal(found.Expires, err)
		}
		own := startFake(t, nil) // the worker's server
		ctx := WithClient(t.Context(), NewClient(func(context.Context) (string, error) { return found.Secret, nil }, nil))
		if err := Download(ctx, o, io.Discard); err != nil || len(own.seen()) > 0 {
			t.Errorf("error %v, and the worker's own server got %v", err, own.seen())
		}
	})

	t.Run("changed and vanished", func(t *testing.T) {
		put("v", []byte("one"))
		o := one("v")
		put("v", []byte("two"))
		if err := Download(t.Context(), o, io.Discard); !errors.Is(err, ErrChanged) {
			t.Errorf("changed: %v", err)
		}
		if _, err := api.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: aws.String("data"), Key: &o.Key}); err != nil {
			t.Fatal(err)
		}
		r, err := OpenObject(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		_, err = r.ReadAt(make([]byte, 1), 0)
		wantError(t, err, "read s3://data/v: the object was deleted")
	})

	t.Run("ranges", func(t *testing.T) {
		content := make([]byte, 3*blockSize+17)
		_, _ = rand.NewChaCha8([32]byte{}).Read(content)
		put("table", content)
		r, err := OpenObject(t.Context(), one("table"))
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		tail := make([]byte, 30)
		if n, err := r.ReadAt(tail, 3*blockSize-3); n != 20 || !errors.Is(err, io.EOF) || !bytes.Equal(tail[:n], content[3*blockSize-3:]) {
			t.Errorf("the end: %d bytes, %v", n, err)
		}
		if all, err := io.ReadAll(io.NewSectionReader(r, 0, int64(len(content)))); err != nil || !bytes.Equal(all, content) {
			t.Errorf("all: %d bytes, %v", len(all), err)
		}
	})
}
