package console

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// pageSize is the number of rows on a page of a list.
const pageSize = 50

// listing is the part of a list that a query asks for, with the links to the other parts.
type listing struct {
	Filter, Sort       string
	First, Last, Total int64
	Previous, Next     string

	url *url.URL
}

// column is a heading by which a list can be sorted.
type column struct{ Name, Class, Order, Href string }

// Column returns the heading that sorts by key.
func (l listing) Column(name, key, class string) column {
	c := column{Name: name, Class: class, Href: l.href(key, 1)}
	switch {
	case key == l.Sort && (key == "" || key == "name"):
		c.Order = "ascending"
	case key == l.Sort:
		c.Order = "descending"
	}
	return c
}

func (l listing) href(sort string, page int) string {
	q := maps.Clone(l.url.Query())
	q.Del("sort")
	q.Del("page")
	if sort != "" {
		q.Set("sort", sort)
	}
	if page > 1 {
		q.Set("page", strconv.Itoa(page))
	}
	return (&url.URL{Path: l.url.Path, RawQuery: q.Encode()}).String()
}

// pageOf returns the page of the rows that the query names, or the nearest that exists.
func pageOf[T any](u *url.URL, rows []T) ([]T, listing) {
	l := listing{Filter: u.Query().Get("q"), Sort: u.Query().Get("sort"), Total: int64(len(rows)), url: u}
	page, _ := strconv.Atoi(u.Query().Get("page")) // what is no number is the first page
	page = max(1, min(page, (len(rows)+pageSize-1)/pageSize))
	from, to := (page-1)*pageSize, min(page*pageSize, len(rows))
	l.First, l.Last = int64(from+1), int64(to)
	if from > 0 {
		l.Previous = l.href(l.Sort, page-1)
	}
	if to < len(rows) {
		l.Next = l.href(l.Sort, page+1)
	}
	return rows[from:to], l
}

// list filters and sorts subjects that are in the order of their names, and returns one page of them. Unless the query
// asks for another order, the consumer groups in use come first.
func list(u *url.URL, all []*subject) ([]*subject, listing) {
	filter := strings.ToLower(strings.TrimSpace(u.Query().Get("q")))
	rows := slices.DeleteFunc(slices.Clone(all), func(s *subject) bool {
		return filter != "" && !strings.Contains(strings.ToLower(s.Name), filter)
	})
	if by, ok := orders[u.Query().Get("sort")]; ok {
		slices.SortFunc(rows, func(a, b *subject) int {
			return cmp.Or(cmp.Compare(by(b), by(a)), cmp.Compare(a.Name, b.Name))
		})
	} else {
		slices.SortStableFunc(rows, func(a, b *subject) int { return cmp.Compare(b.use, a.use) })
	}
	return pageOf(u, rows)
}

// orders are the values of the parameter "sort". The largest comes first.
var orders = map[string]func(*subject) float64{
	"rate":     func(s *subject) float64 { return s.Rate },
	"lag":      func(s *subject) float64 { return float64(s.Lag) },
	"messages": func(s *subject) float64 { return float64(s.Messages) },
	"dead":     func(s *subject) float64 { return float64(s.Dead) },
}
