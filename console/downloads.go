// SPDX-License-Identifier: Apache-2.0

package console

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// maxThumbnailBytes is the largest image that a page shows. The browser scales it.
const maxThumbnailBytes = 16 << 20

type fileLink struct {
	*volleyv1.OutputFile
	Address string
	IsImage bool
}

// imageTypeOf returns the media type of an image that cannot hold a script, as SVG can; or "".
func imageTypeOf(name string) string {
	switch extension := strings.ToLower(path.Ext(name)); extension {
	case ".jpg":
		return "image/jpeg"
	case ".jpeg", ".png", ".gif", ".webp", ".bmp":
		return "image/" + extension[1:]
	}
	return ""
}

// setFileHeaders lets the browser show images, and save all else.
func setFileHeaders(w http.ResponseWriter, name string) {
	disposition := "attachment"
	if imageTypeOf(name) != "" {
		disposition = "inline"
	}
	w.Header().Set("Content-Type", cmp.Or(imageTypeOf(name), "application/octet-stream"))
	w.Header().Set("Content-Disposition", mime.FormatMediaType(disposition, map[string]string{"filename": path.Base(name)}))
}

func linkOutputs(job *volleyv1.Job, c *volleyv1.Child, most int) (links []fileLink) {
	for _, f := range c.GetFiles()[:min(len(c.GetFiles()), most)] {
		address := fmt.Sprintf("jobs/%s/outputs/%x?name=%s", job.GetId(), f.GetDigest(), url.QueryEscape(f.GetName()))
		links = append(links, fileLink{f, address, imageTypeOf(f.GetName()) != "" && f.GetSize() <= maxThumbnailBytes})
	}
	return links
}

func writeOutput(w http.ResponseWriter, r *request) error {
	digest, err := hex.DecodeString(r.PathValue("digest"))
	if err != nil {
		return r.notFound("The job has no such file.")
	}
	setFileHeaders(w, r.Query("name"))
	return r.client.ReadOutput(r.Context(), r.PathValue("job"), digest, w)
}

func writeLog(w http.ResponseWriter, r *request) error {
	p, err := findTask(r)
	if err != nil {
		return err
	}
	stream := r.PathValue("stream")
	setFileHeaders(w, fmt.Sprintf("%s-%d.%s.txt", p.Job.GetId(), p.Task.GetIndex(), stream))
	for m, err := range r.session.Logs(r.Context(), p.Ref, &volleyv1.ReadLogsRequest{Attempt: p.Attempt.GetAttempt(), Streams: []volleyv1.LogStream{logStreamOf(stream)}}) {
		if err == nil {
			_, err = w.Write(m.GetData())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

var recordKey = sync.OnceValue(rand.Text)

// signRecord proves that the API has listed a file as a record of a job. To ask it again for each image would
// pass over all rows of the job.
func signRecord(job, file string) string {
	mac := hmac.New(sha256.New, []byte(recordKey()))
	fmt.Fprintf(mac, "%q%q", job, file)
	return hex.EncodeToString(mac.Sum(nil))
}

func isLocalImage(file string) bool {
	if imageTypeOf(file) == "" || !path.IsAbs(file) {
		return false
	}
	info, err := os.Stat(file)
	return err == nil && info.Mode().IsRegular() && info.Size() <= maxThumbnailBytes
}

// linkRecordImage returns the address of a record of a map over files, if that is an image on this machine.
func linkRecordImage(job *volleyv1.Job, record *volleyv1.Child) string {
	var fields struct {
		Path string `json:"path"`
	}
	if err := json.Unmarshal([]byte(record.GetParams()), &fields); err != nil || !isLocalImage(fields.Path) {
		return ""
	}
	return fmt.Sprintf("jobs/%s/records/%s?path=%s", job.GetId(), signRecord(job.GetId(), fields.Path), url.QueryEscape(fields.Path))
}

func writeRecordImage(w http.ResponseWriter, r *request) error {
	file := r.Query("path")
	if !hmac.Equal([]byte(r.PathValue("signature")), []byte(signRecord(r.PathValue("job"), file))) || !isLocalImage(file) {
		return r.notFound("The job has no such file.")
	}
	content, err := os.ReadFile(file)
	// The record may have become a link to something else.
	if err != nil || !strings.HasPrefix(http.DetectContentType(content), "image/") {
		return r.notFound("The job has no such file.")
	}
	setFileHeaders(w, file)
	_, err = w.Write(content)
	return err
}
