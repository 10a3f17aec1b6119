package console

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
)

const (
	// marksPause is the usual time between two searches for consumer groups that need attention.
	marksPause = 10 * time.Second
	// marksShown is the number of marks on the first page.
	marksShown = 5
)

// marks are the notices about consumer groups. They are not changed once they are made.
type marks struct {
	all []admin.ConsumerNotice // the groups without members first, as their lag grows
	Of  map[string][]admin.ConsumerNotice
}

func marksOf(found []admin.ConsumerNotice) *marks {
	m := &marks{Of: map[string][]admin.ConsumerNotice{}}
	var others []admin.ConsumerNotice
	for _, n := range found {
		m.Of[n.Group] = append(m.Of[n.Group], n)
		if n.Code == admin.FindingNoMembers {
			m.all = append(m.all, n)
		} else {
			others = append(others, n)
		}
	}
	m.all = append(m.all, others...)
	return m
}

// First returns the marks that the first page has room for.
func (m *marks) First() []admin.ConsumerNotice { return m.all[:min(len(m.all), marksShown)] }

// Others counts the marks that First leaves out.
func (m *marks) Others() int64 { return int64(len(m.all) - len(m.First())) }

// watchMarks keeps the marks current. A failure needs no notice of its own: the lists name the broker group.
func (v *view) watchMarks(ctx context.Context, c *admin.Cluster) {
	for pause := time.Duration(0); len(c.Brokers()) > 0 && awaitSample(ctx, pause, v.staleMarks); {
		began := time.Now()
		asking, cancel := context.WithTimeout(ctx, marksPause)
		found, err := c.ConsumerNotices(asking)
		cancel()
		if !failed(err) || len(found) > 0 || denied(err) { // else the marks stay as they are, as in a failover
			v.marks.Store(marksOf(found))
		}
		pause = marksPause
		if err == nil { // a large cluster spends at most a tenth of its time on this
			pause = max(pause, 9*time.Since(began))
		} else if slices.ContainsFunc(failures("", err), func(f failure) bool { return denied(f.err) }) {
			pause = deniedPause
		}
	}
}
