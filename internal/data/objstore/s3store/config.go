// SPDX-License-Identifier: Apache-2.0

package s3store

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/volley-batch/volley/internal/data/objstore"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
)

// Config says where objects are.
type Config struct {
	Bucket string
	// Prefix comes before every key, with a slash between them; empty for none.
	Prefix string
	// Endpoint is the server, with http:// or https://; empty for that of the environment or AWS. It gets
	// no requests for credentials.
	Endpoint string
	// Region is empty for that of the environment.
	Region string
	// AddressingStyle is path or virtual; empty for that of the profile.
	AddressingStyle string
	// Credentials are nil for those of the environment.
	Credentials aws.CredentialsProvider
	// Stall is how long a connection may make no progress. Default: 20 s.
	Stall time.Duration
}

const example = "s3://bucket/prefix?region=eu-central-1"

// bucketName is what all kinds of buckets have in common, access points left out.
var bucketName = lazyregexp.New(`^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$`)

// ParseURL reads s3://BUCKET/PREFIX, with endpoint=URL, region=NAME and path_style=BOOL as
// a query.
func ParseURL(text string) (Config, error) {
	u, err := url.Parse(text)
	if err != nil {
		// Without the text: somebody may have put a password into it.
		if bad, ok := errors.AsType[*url.Error](err); ok {
			err = bad.Err
		}
		return Config{}, fmt.Errorf("the URL of a bucket, as %s: %w", example, err)
	}
	if u.Scheme != "s3" {
		return Config{}, fmt.Errorf("the URL of a bucket begins with s3://, as %s, and not with %q", example, u.Scheme)
	}
	if u.User != nil {
		return Config{}, errors.New("the URL of a bucket has no user or password: credentials come from the environment, or ~/.aws")
	}
	if !bucketName.MatchString(u.Host) {
		return Config{}, fmt.Errorf("%q is not a valid bucket name; the URL is written as %s", u.Host, example)
	}
	c := Config{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	if c.Prefix != "" {
		if err := objstore.CheckKey(c.Prefix); err != nil {
			return Config{}, fmt.Errorf("the path in the URL of bucket %s: %w", c.Bucket, err)
		}
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return Config{}, fmt.Errorf("the query in the URL of bucket %s: %w", c.Bucket, err)
	}
	return c, c.parseQuery(query)
}

func (c *Config) parseQuery(query url.Values) error {
	known := []string{"endpoint", "region", "path_style"}
	for name, values := range query {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the URL of bucket %s has %q, which is not one of %s", c.Bucket, name, strings.Join(known, ", "))
		}
		if len(values) > 1 {
			return fmt.Errorf("the URL of bucket %s has %s twice", c.Bucket, name)
		}
	}
	c.Region = query.Get("region")
	if text := query.Get("endpoint"); text != "" {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
			return fmt.Errorf("the endpoint of bucket %s is not a server URL such as endpoint=https://s3.example.org:9000", c.Bucket)
		}
		c.Endpoint = text
	}
	if text := query.Get("path_style"); text != "" {
		inPath, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("path_style of bucket %s is true or false, and not %q", c.Bucket, text)
		}
		c.AddressingStyle = "virtual"
		if inPath {
			c.AddressingStyle = "path"
		}
	}
	return nil
}
