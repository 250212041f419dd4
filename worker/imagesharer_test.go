// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// waitingStore has one image, which waits.
type waitingStore struct{ sharedImages }

func (waitingStore) Status() *volleyv1.NodeImages {
	return &volleyv1.NodeImages{Images: []*volleyv1.NodeImage{{Id: "id", State: volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING}}}
}

func TestImageSharerAsks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sh := newImageSharer(slog.New(slog.DiscardHandler), &peerServer{})
		defer sh.close()
		sh.setStore(waitingStore{})
		sh.connect()
		answers := make(chan *volleyv1.ImageSource, 2)
		go func() {
			for range 2 {
				source, _ := sh.ask(t.Context(), "id") // an error only if the test has ended
				answers <- source
			}
		}()
		wantReport := func(want volleyv1.NodeImageState) {
			t.Helper()
			synctest.Wait()
			if got := sh.takeReport().GetImages(); len(got) != 1 || got[0].GetState() != want {
				t.Fatalf("report: %v, want %v", got, want)
			}
		}
		wantReport(volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING)
		time.Sleep(time.Hour) // another node pulls

		// The copy fails before the next report. The coordinator must see that it had begun.
		sh.handle(&volleyv1.ConnectResponse{ImageSources: []*volleyv1.ImageSource{{Id: "id", PeerAddr: "there"}}})
		if got := <-answers; got.GetPeerAddr() != "there" {
			t.Fatalf("answer: %v", got)
		}
		wantReport(volleyv1.NodeImageState_NODE_IMAGE_STATE_COPYING)
		wantReport(volleyv1.NodeImageState_NODE_IMAGE_STATE_WAITING)

		sh.disconnect()
		time.Sleep(pullAloneAfter / 2) // an election
		sh.connect()
		time.Sleep(time.Hour)
		sh.disconnect()
		began := time.Now()
		if got := <-answers; got != nil || time.Since(began).Round(pullAloneAfter) != pullAloneAfter {
			t.Errorf("without a coordinator: %v after %s", got, time.Since(began))
		}
	})
}
