// SPDX-License-Identifier: Apache-2.0

package remote

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// xmlQuotes are the ways in which servers write the quotes around an ETag.
var xmlQuotes = strings.NewReplacer("&quot;", `"`, "&#34;", `"`)

// addContentsReader is an option for ListObjectsV2. It takes the plain entries out of the answer before the SDK
// decodes the rest, since its decoder costs more CPU time than anything else in planning a map (BenchmarkListPage).
// Those entries have only key, ETag, size and time, and come first. It must be followed by
// s3store.RequireWholeListing, which reads and closes the body.
func addContentsReader(stack *middleware.Stack) error {
	var plain []types.Object // of the last attempt
	cut := func(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleDeserialize(ctx, in)
		plain = nil
		answer, ok := out.RawResponse.(*smithyhttp.Response)
		if err != nil || !ok || answer.StatusCode != http.StatusOK {
			return out, metadata, err
		}
		var page strings.Builder
		if _, err := io.Copy(&page, answer.Body); err != nil {
			return out, metadata, err
		}
		var rest []byte
		plain, rest = cutPlainContents(page.String())
		answer.Body = io.NopCloser(bytes.NewReader(rest))
		return out, metadata, nil
	}
	join := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleInitialize(ctx, in)
		if page, ok := out.Result.(*s3.ListObjectsV2Output); ok && err == nil {
			page.Contents = append(plain, page.Contents...)
		}
		return out, metadata, err
	}
	if err := stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("CutPlainContents", cut), middleware.After); err != nil {
		return err
	}
	return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("JoinPlainContents", join), middleware.After)
}

// cutPlainContents returns the plain entries of a page, and the page without them.
func cutPlainContents(page string) (plain []types.Object, rest []byte) {
	const begin, end = "<Contents>", "</Contents>"
	if strings.Contains(page, "<!") { // in a comment or CDATA, a tag is none
		return nil, []byte(page)
	}
	for {
		before, after, _ := strings.Cut(page, begin)
		entry, after, ok := strings.Cut(after, end)
		if !ok {
			return plain, append(rest, page...)
		}
		if o, ok := parsePlainEntry(entry); ok {
			plain, rest = append(plain, o), append(rest, before...)
		} else {
			rest = append(rest, before+begin+withoutOddDate(entry)+end...)
		}
		page = after
	}
}

// parsePlainEntry reads elements that have no attributes, and whose text is printable ASCII that needs no decoding.
// Keys mostly are, since they are asked for in URL encoding.
func parsePlainEntry(entry string) (o types.Object, ok bool) {
	for {
		if entry = strings.TrimLeft(entry, " \t\r\n"); entry == "" {
			return o, o.Key != nil
		}
		name, after, _ := strings.Cut(entry[1:], ">")
		text, after, closed := strings.Cut(after, "</"+name+">")
		if entry[0] != '<' || !closed {
			return o, false
		}
		entry = after
		if name == "Owner" { // MinIO always sends it
			continue
		}
		if name == "ETag" {
			text = xmlQuotes.Replace(text)
		}
		if strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' || r == '<' || r == '&' }) {
			return o, false
		}
		switch name {
		case "Key":
			o.Key = new(text)
		case "ETag":
			o.ETag = new(strings.Clone(text)) // it outlives the page
		case "Size":
			size, err := strconv.ParseInt(text, 10, 64)
			if o.Size = &size; err != nil {
				return o, false
			}
		case "LastModified":
			o.LastModified = parseListedDate(text)
		case "StorageClass", "ChecksumAlgorithm", "ChecksumType":
		default:
			return o, false
		}
	}
}
