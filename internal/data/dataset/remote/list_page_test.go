// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/objstore/s3store"
)

const (
	pageBegin = `<?xml version="1.0" encoding="UTF-8"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/"><Name>data</Name>`
	pageEnd   = `<IsTruncated>true</IsTruncated><NextContinuationToken>more</NextContinuationToken></ListBucketResult>`
	awsEntry  = `<Contents><Key>a+b%2Bc.jpg</Key><LastModified>2026-01-02T03:04:05.000Z</LastModified><ETag>&quot;tag-2&quot;</ETag>` +
		`<ChecksumAlgorithm>CRC64NVME</ChecksumAlgorithm><ChecksumType>FULL_OBJECT</ChecksumType><Size>10</Size><StorageClass>STANDARD</StorageClass></Contents>`
)

// clientWithAnswers returns a client whose requests get their body from answer. None leaves the process.
func clientWithAnswers(answer func() io.Reader) *s3.Client {
	return s3.New(s3.Options{
		Region: "us-east-1", BaseEndpoint: aws.String("http://server.test"),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
		}),
		HTTPClient: smithyhttp.ClientDoFunc(func(r *http.Request) (*http.Response, error) {
			return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(answer()), ContentLength: -1, Request: r}, nil
		}),
	})
}

// describePage has a line for each entry and for the next page, sorted; nil: the request has failed.
func describePage(t *testing.T, api *s3.Client, options ...func(*s3.Options)) []string {
	t.Helper()
	out, err := api.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("data")}, options...)
	if err != nil {
		return nil
	}
	var lines []string
	if aws.ToBool(out.IsTruncated) {
		lines = append(lines, "next: "+aws.ToString(out.NextContinuationToken))
	}
	for _, o := range out.Contents {
		lines = append(lines, fmt.Sprintf("%q %q %d %v", aws.ToString(o.Key), aws.ToString(o.ETag), aws.ToInt64(o.Size), aws.ToTime(o.LastModified)))
	}
	slices.Sort(lines)
	return lines
}

func TestIncompletePageIsListedAgain(t *testing.T) {
	t.Parallel()
	page := pageBegin + awsEntry + pageEnd
	for name, first := range map[string]io.Reader{
		"reset":          io.MultiReader(strings.NewReader(pageBegin+awsEntry), iotest.ErrReader(errors.New("read: connection reset by peer"))),
		"empty":          strings.NewReader(""),
		"only a prolog":  strings.NewReader(`<?xml version="1.0"?>`),
		"after an entry": strings.NewReader(pageBegin + awsEntry),
		"in a tag":       strings.NewReader(page[:len(page)-3]),
		"HTML":           strings.NewReader("<html><body>Back soon</body></html>"),
		"text":           strings.NewReader("upstream busy"),
		"no IsTruncated": strings.NewReader(strings.Replace(page, "<IsTruncated>true</IsTruncated>", "", 1) + "\r\n"),
	} {
		api := clientWithAnswers(func() (answer io.Reader) {
			answer, first = first, strings.NewReader(page)
			return answer
		})
		want := []string{`"a+b%2Bc.jpg" "\"tag-2\"" 10 2026-01-02 03:04:05 +0000 UTC`, "next: more"}
		if diff := cmp.Diff(want, describePage(t, api, s3.WithAPIOptions(addPageReader), s3store.RequireWholeListing)); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
	_, err := clientWithAnswers(func() io.Reader { return strings.NewReader("upstream busy") }).
		ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: aws.String("data")}, s3store.RequireWholeListing)
	wantError(t, err, `not a whole list of objects: it has 13 bytes and ends with "upstream busy"`)
}

// TestOddDates: in the listing and in the header.
func TestOddDates(t *testing.T) {
	var date atomic.Value
	startFake(t, func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("list-type") {
			w.Header().Set("Last-Modified", "Mon, 06 May 2024 07:08:09 UTC")
			serveDigits(w, r)
			return
		}
		entry := "<Contents><Key>%s</Key><LastModified>" + date.Load().(string) + "</LastModified><ETag>tag</ETag><Size>10</Size></Contents>"
		fmt.Fprintf(w, "<ListBucketResult>"+entry+entry+"</ListBucketResult>", "a", "é")
	})
	for _, text := range []string{"Tue, 13 Mar 2018 17:25:04 GMT", "2024-05-06T07:08:09.000+0000", "2024-05-06 07:08:09", ""} {
		date.Store(text)
		if objects, err := List(t.Context(), "s3://data/*"); err != nil || len(objects) != 2 {
			t.Errorf("%q: %v, %v", text, objects, err)
		}
	}
	if _, err := List(t.Context(), digits.URL); err != nil {
		t.Error(err)
	}
	downloadDigits(t, 1)
}
