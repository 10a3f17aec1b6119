package clients

import (
	"context"
	"embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

//go:embed steady
var steady embed.FS

// Steady prepares two applications in dir, "java" and "python", and returns the commands that start them there. Each
// sends what comes on its input and consumes until it is killed; steady/steady.py names the further arguments.
func Steady(ctx context.Context, dir string) (map[string][]string, error) {
	java, err := Install(ctx, Java)
	if err != nil {
		return nil, err
	}
	python, err := Install(ctx, Python)
	if err != nil {
		return nil, err
	}
	sources, err := fs.Sub(steady, "steady")
	if err = errors.Join(err, os.CopyFS(dir, sources)); err != nil {
		return nil, err
	}
	run, err := java.compile(ctx, dir, "Steady")
	return map[string][]string{"python": {python.Interpreter(), "steady.py"}, "java": run}, err
}

// SteadyClassic is Steady for the applications "classic" (Java) and "classicgo", in a dir that Steady has prepared.
func SteadyClassic(ctx context.Context, dir string) (map[string][]string, error) {
	java, err := Install(ctx, Classic)
	if err != nil {
		return nil, err
	}
	run, err := java.compile(ctx, dir, "Classic")
	golang, binary := &Client{Name: ClassicGo, Dir: dir}, filepath.Join(dir, "classicgo")
	err = errors.Join(err, golang.buildGo(ctx, "./steady", binary))
	return map[string][]string{"classic": run, "classicgo": {binary}}, err
}

// compile compiles a class in dir with a Java client, and returns the command that runs it there.
func (c *Client) compile(ctx context.Context, dir, class string) ([]string, error) {
	err := c.step(ctx, []string{
		"javac", "-Xlint:all,-path,-processing", "-Werror", "-cp", c.Classpath(), filepath.Join(dir, class+".java"),
	})
	return []string{
		"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home=.",
		"-Drocketmq.log.level=WARN", "-cp", ".:" + c.Classpath(), class,
	}, err
}
