// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"image"
	"image/draw"
	"image/jpeg"
	"math/rand/v2"
	"os"
	"path/filepath"
)

// generatedSide is the width and height of a generated image, in pixels.
const generatedSide = 256

// generate writes n different JPEG files into dir, each an enlarged part of one of the images in
// from/<label>/. The first `corrupt` files after the middle are cut off.
func generate(from, dir string, n, corrupt int) error {
	sources, err := readSources(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("generate: %w", err)
	}
	seed := fnv.New64a()
	seed.Write([]byte(filepath.Base(dir))) // another folder gets other images
	random := rand.New(rand.NewPCG(seed.Sum64(), 0))
	var text bytes.Buffer
	for i := range n {
		text.Reset()
		if err := jpeg.Encode(&text, enlargePart(sources[i%len(sources)], random), nil); err != nil {
			return fmt.Errorf("generate: %w", err)
		}
		if i >= n/2 && i < n/2+corrupt {
			text.Truncate(text.Len() / 2)
		}
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprintf("%05d.jpg", i)), text.Bytes(), 0o644); err != nil {
			return fmt.Errorf("generate: %w", err)
		}
	}
	return nil
}

func readSources(from string) (sources []*image.RGBA, err error) {
	names, err := filepath.Glob(filepath.Join(from, "*", "*"))
	if err != nil || len(names) == 0 {
		return nil, fmt.Errorf("generate: no images in %s/<label>/", from)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("generate: %w", err)
		}
		img, _, err := image.Decode(bytes.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("generate: %s: %w", name, err)
		}
		rgba := image.NewRGBA(image.Rectangle{Max: img.Bounds().Size()})
		draw.Draw(rgba, rgba.Rect, img, img.Bounds().Min, draw.Src)
		sources = append(sources, rgba)
	}
	return sources, nil
}

// enlargePart cuts up to an eighth off each edge, and scales the rest to generatedSide.
func enlargePart(source *image.RGBA, random *rand.Rand) *image.RGBA {
	w, h := float64(source.Rect.Dx()), float64(source.Rect.Dy())
	left, top := random.Float64()*w/8, random.Float64()*h/8
	w, h = w-left-random.Float64()*w/8, h-top-random.Float64()*h/8
	img := image.NewRGBA(image.Rect(0, 0, generatedSide, generatedSide))
	for y := range generatedSide {
		for x := range generatedSide {
			img.SetRGBA(x, y, source.RGBAAt(int(left+float64(x)*w/generatedSide), int(top+float64(y)*h/generatedSide)))
		}
	}
	return img
}
