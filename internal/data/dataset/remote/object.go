// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

const scheme = "s3://"

// Errors of single objects. Any other error is likely to hit all objects of the bucket.
var (
	ErrVanished = errors.New("the object was deleted after the job was submitted")
	ErrChanged  = errors.New("the object has changed since the job was submitted")
	ErrArchived = errors.New("the object is archived, and must be restored before it can be read")
	ErrSize     = errors.New("the object has not the size that the server has listed; the server may be decompressing it")
	ErrRefused  = errors.New("the server refuses this object and gives others: check its permissions and its encryption key")

	ErrNotSent = errors.New("the file could not be read when the job was submitted")

	ErrServerFault = errors.New("the server fails with an internal error for this object, and gives others")
	ErrChecksum    = errors.New("the content of the object has not the checksum that the server has sent")
)

// FindObjectError returns the cause of err if that concerns one object only, and else nil.
func FindObjectError(err error) error {
	for _, cause := range [...]error{ErrVanished, ErrChanged, ErrArchived, ErrSize, ErrRefused, ErrServerFault, ErrChecksum, ErrNotSent} {
		if errors.Is(err, cause) {
			return cause
		}
	}
	return nil
}

// Object is one version of an object.
type Object struct {
	// URL is s3://BUCKET/KEY, with the key as it is: nothing is escaped. Reading needs URL, ETag and Size.
	URL, Key string
	// ETag is without quotes.
	ETag string
	Size int64
	// Modified is zero if the server writes dates in an odd way.
	Modified time.Time
}

// IsURL reports whether over names objects in S3 rather than files.
func IsURL(over string) bool { return strings.HasPrefix(over, scheme) }

// bucketName is wider than the rules of AWS, since old buckets and other servers have more.
var bucketName = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._-]{1,254}$`)

// isSingleETag excludes * and lists, with which If-Match would accept objects that were not listed.
func isSingleETag(tag string) bool {
	return tag != "" && !strings.ContainsFunc(tag, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '"' || r == '*' || r == ',' })
}

func splitURL(url string) (bucket, key string, err error) {
	rest, ok := strings.CutPrefix(url, scheme)
	if !ok {
		return "", "", errors.New("the URL of objects begins with s3://")
	}
	bucket, key, _ = strings.Cut(rest, "/")
	switch {
	case strings.ContainsAny(bucket, "@:"):
		// Without the text: it may hold a password.
		return "", "", errors.New("an s3:// URL begins with the bucket: the server comes from AWS_ENDPOINT_URL_S3, and credentials from the environment or ~/.aws")
	case !bucketName.MatchString(bucket):
		return "", "", fmt.Errorf("%q is not the name of a bucket; write s3://BUCKET/PREFIX/*.jpg", bucket)
	}
	return bucket, key, nil
}

// unquoteETag also drops the mark of a weak one, which proxies add when they may compress.
func unquoteETag(tag string) string { return strings.Trim(strings.TrimPrefix(tag, `W/"`), `"`) }
