package console

import (
	"net/http"
	"time"
)

// answerParameter names the kept answer to a form.
const answerParameter = "answer"

// keepingAnswers answers a form with a redirect to its result, which the view keeps as long as a question. The
// browser's history thus has no POST, and Back or Reload does not ask to submit the form again.
func keepingAnswers(tab string, makePage maker) maker {
	return func(r *http.Request, v *view) (page, error) {
		path, token := r.URL.Path, r.URL.Query().Get(answerParameter)
		if r.Method == http.MethodPost {
			p, err := makePage(r, v)
			token = v.answers.add(&question{path: path, result: p, err: err}, time.Now())
			return page{redirect: href(path, answerParameter, token)}, nil
		}
		if token == "" {
			return makePage(r, v)
		}
		kept := v.answers.find(path, token, time.Now())
		if kept == nil {
			return page{redirect: tab}, nil
		}
		p, _ := kept.result.(page)
		return p, kept.err
	}
}
