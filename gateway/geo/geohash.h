// SPDX-License-Identifier: Apache-2.0
#ifndef GATEWAY_GEO_GEOHASH_H
#define GATEWAY_GEO_GEOHASH_H

/* Points on the earth as scores of a sorted set. A score interleaves 26 bits of each coordinate, so
 * every cell of a grid is a range of scores. Grid and earth are those of Redis, because scores are
 * visible to clients and move between the two. Pure. */

#include "common/bytes.h"

enum { GEOHASH_TEXT = 11, GEO_RANGES_MAX = 9 };

struct point {
    double longitude, latitude; /* in degrees */
};

/* A circle, or a box along the meridians, in metres. Or a polygon, if it has vertices. */
struct area {
    struct point centre;
    bool is_box;
    double radius, width, height;
    const struct point *vertices;
    size_t vertices_n;
};

struct score_span {
    double from, below;
};

/* For m, km, ft and mi, in any case. Returns 0 for another word. */
double metres_of_unit(struct bytes word);

bool point_is_valid(struct point p);
double point_to_score(struct point p);
/* The middle of the score's cell. Any score gives a valid point. */
struct point point_of_score(double score);
/* The common geohash in base 32. */
void point_to_text(struct point p, uint8_t text[static GEOHASH_TEXT]);
double point_distance(struct point a, struct point b);

/* The edges are straight on a map of longitudes and latitudes. The vertices are not copied. */
struct area area_of_polygon(const struct point *vertices, size_t n);
bool area_contains(const struct area *a, struct point p, double *ret_distance);
/* Returns the number of disjoint spans, which hold the scores of all points in the area. */
size_t area_spans(const struct area *a, struct score_span spans[static GEO_RANGES_MAX]);

#endif
