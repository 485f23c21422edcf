// SPDX-License-Identifier: Apache-2.0
#include "gateway/geo/geohash.h"

#include "common/check.h"
#include "gateway/resp/word.h"

#include <math.h>
#include <stdcountof.h>

enum { BITS = 26 };

#define LONGITUDE_MAX 180.0
#define LATITUDE_MAX 85.05112878 /* where the square Mercator map ends */
#define EARTH_RADIUS_M 6372797.560856
#define HALF_EQUATOR_M 20037726.37
#define RADIANS (3.14159265358979323846 / 180.0)

/* One cell of a grid with 2^bits columns and rows. */
struct grid_cell {
    uint64_t column, row;
    unsigned bits;
};

static uint64_t index_of(double degrees, double max, unsigned bits)
{
    return (uint64_t)((degrees + max) / (2 * max) * (double)(UINT64_C(1) << bits));
}

static ALWAYS_INLINE double edge_of(uint64_t index, double max, unsigned bits)
{
    return -max + (double)index / (double)(UINT64_C(1) << bits) * (2 * max);
}

static struct grid_cell cell_at(struct point p, double latitude_max, unsigned bits)
{
    return (struct grid_cell){index_of(p.longitude, LONGITUDE_MAX, bits),
                              index_of(p.latitude, latitude_max, bits), bits};
}

/* Moves bit i of the low 32 to bit 2i. */
static uint64_t spread_bits(uint64_t x)
{
    x = (x | x << 16) & UINT64_C(0x0000ffff0000ffff);
    x = (x | x << 8) & UINT64_C(0x00ff00ff00ff00ff);
    x = (x | x << 4) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    x = (x | x << 2) & UINT64_C(0x3333333333333333);
    return (x | x << 1) & UINT64_C(0x5555555555555555);
}

/* The upper edge of the map has the index 2^bits, which takes one bit more. */
static uint64_t interleave(struct grid_cell cell)
{
    const uint64_t mask = (UINT64_C(2) << cell.bits) - 1;

    return spread_bits(cell.row & mask) | spread_bits(cell.column & mask) << 1;
}

static ALWAYS_INLINE uint64_t even_bits(uint64_t x)
{
    x &= UINT64_C(0x5555555555555555);
    x = (x | x >> 1) & UINT64_C(0x3333333333333333);
    x = (x | x >> 2) & UINT64_C(0x0f0f0f0f0f0f0f0f);
    x = (x | x >> 4) & UINT64_C(0x00ff00ff00ff00ff);
    x = (x | x >> 8) & UINT64_C(0x0000ffff0000ffff);
    return (x | x >> 16) & UINT32_MAX;
}

static ALWAYS_INLINE double middle_of(uint64_t index, double max)
{
    double middle = (edge_of(index, max, BITS) + edge_of(index + 1, max, BITS)) / 2;

    return middle > max ? max : middle;
}

double metres_of_unit(struct bytes word)
{
    static const struct {
        char name[3];
        double metres;
    } units[] = {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}};

    for (size_t i = 0; i < countof(units); i++) {
        if (word_is(word, units[i].name)) {
            return units[i].metres;
        }
    }
    return 0;
}

bool point_is_valid(struct point p)
{
    return fabs(p.longitude) <= LONGITUDE_MAX && fabs(p.latitude) <= LATITUDE_MAX;
}

double point_to_score(struct point p)
{
    return (double)interleave(cell_at(p, LATITUDE_MAX, BITS));
}

struct point point_of_score(double score)
{
    uint64_t code = fabs(score) < 0x1p63 ? (uint64_t)(int64_t)score : 0;

    return (struct point){middle_of(even_bits(code >> 1), LONGITUDE_MAX),
                          middle_of(even_bits(code), LATITUDE_MAX)};
}

void point_to_text(struct point p, uint8_t text[static GEOHASH_TEXT])
{
    static const char alphabet[] = "0123456789bcdefghjkmnpqrstuvwxyz";
    uint64_t code = interleave(cell_at(p, 90, BITS));

    for (unsigned i = 0; i < GEOHASH_TEXT - 1; i++) {
        text[i] = (uint8_t)alphabet[code >> (2 * BITS - 5 * (i + 1)) & 31];
    }
    text[GEOHASH_TEXT - 1] = '0'; /* 52 bits do not fill the last digit */
}

static double meridian_distance(struct point a, struct point b)
{
    return EARTH_RADIUS_M * fabs(b.latitude * RADIANS - a.latitude * RADIANS);
}

/* The haversine formula. */
double point_distance(struct point a, struct point b)
{
    double from = a.latitude * RADIANS, to = b.latitude * RADIANS;
    double across = sin((b.longitude * RADIANS - a.longitude * RADIANS) / 2);

    if (across == 0) {
        return meridian_distance(a, b);
    }
    double along = sin((to - from) / 2);
    double haversine = along * along + cos(from) * cos(to) * across * across;

    return 2 * EARTH_RADIUS_M * asin(sqrt(haversine < 1 ? haversine : 1));
}

/* Distances are measured from the direction of the sum of the vertices in space, as in Valkey. */
struct area area_of_polygon(const struct point *vertices, size_t n)
{
    struct area a = {.vertices = vertices, .vertices_n = n};
    double x = 0, y = 0, z = 0;

    for (const struct point *v = vertices; v < vertices + n; v++) {
        x += cos(v->latitude * RADIANS) * cos(v->longitude * RADIANS);
        y += cos(v->latitude * RADIANS) * sin(v->longitude * RADIANS);
        z += sin(v->latitude * RADIANS);
    }
    a.centre = (struct point){atan2(y, x) / RADIANS, atan2(z, sqrt(x * x + y * y)) / RADIANS};
    for (const struct point *v = vertices; v < vertices + n; v++) {
        a.radius = fmax(a.radius, point_distance(a.centre, *v));
    }
    return a;
}

/* A point is inside if the line from it to the east crosses an odd number of edges. */
static bool polygon_contains(const struct area *a, struct point p)
{
    struct point from = a->vertices[a->vertices_n - 1];
    size_t crossings_n = 0;

    for (size_t i = 0; i < a->vertices_n; from = a->vertices[i++]) {
        const struct point to = a->vertices[i];

        if ((from.latitude > p.latitude) != (to.latitude > p.latitude)) {
            const double east = (from.longitude - to.longitude) * (p.latitude - to.latitude) /
                                (from.latitude - to.latitude);

            crossings_n += p.longitude < to.longitude + east;
        }
    }
    return crossings_n % 2 == 1;
}

bool area_contains(const struct area *a, struct point p, double *ret_distance)
{
    struct point abreast = {a->centre.longitude, p.latitude};

    if (a->vertices_n > 0) {
        *ret_distance = point_distance(a->centre, p);
        return polygon_contains(a, p);
    }
    if (a->is_box && (meridian_distance(p, a->centre) > a->height / 2 ||
                      point_distance(p, abreast) > a->width / 2)) {
        return false;
    }
    /* No path is shorter than the one along a meridian. The margin covers rounding. */
    if (!a->is_box && meridian_distance(p, a->centre) > a->radius * 1.001 + 1) {
        return false;
    }
    *ret_distance = point_distance(a->centre, p);
    return a->is_box || *ret_distance <= a->radius;
}

/* ---- the cells that cover an area ---- */

static struct point reach_of_polygon(const struct area *a)
{
    struct point reach = {};

    for (const struct point *v = a->vertices; v < a->vertices + a->vertices_n; v++) {
        reach.longitude = fmax(reach.longitude, fabs(v->longitude - a->centre.longitude));
        reach.latitude = fmax(reach.latitude, fabs(v->latitude - a->centre.latitude));
    }
    return reach;
}

/* How many degrees the area reaches from its centre. */
static struct point reach_of(const struct area *a)
{
    if (a->vertices_n > 0) {
        return reach_of_polygon(a);
    }
    double north = (a->is_box ? a->height / 2 : a->radius) / EARTH_RADIUS_M / RADIANS;
    double widest = fabs(a->centre.latitude) + north;
    double east = (a->is_box ? a->width / 2 : a->radius) / EARTH_RADIUS_M / RADIANS;

    /* An area that includes a pole has every longitude. */
    return (struct point){widest < 90 ? east / cos(widest * RADIANS) : 2 * LONGITUDE_MAX, north};
}

/* The first guess is that of Redis, so that unsorted results come in the same order. */
static unsigned grid_bits(const struct area *a)
{
    double metres = a->is_box ? sqrt(a->width * a->width + a->height * a->height) / 2 : a->radius;
    double latitude = fabs(a->centre.latitude);
    int bits = -1 - (latitude > 66) - (latitude > 80);

    while (metres < HALF_EQUATOR_M && bits < BITS) {
        metres *= 2;
        bits++;
    }
    return bits < 1 ? 1 : (unsigned)bits;
}

/* Whether `degrees` lies beyond the cell that is `cells` away from `index`, in that direction. */
static bool passes(double degrees, uint64_t index, int side, int cells, double max, unsigned bits)
{
    double size = 2 * max / (double)(UINT64_C(1) << bits);
    double edge = edge_of(index + (side > 0), max, bits) + side * cells * size;

    return side > 0 ? degrees >= edge : degrees <= edge;
}

static bool reaches_past(const struct area *a, struct grid_cell c, int east, int north, int cells)
{
    struct point reach = reach_of(a);

    return (east == 0 || passes(a->centre.longitude + east * reach.longitude, c.column, east, cells,
                                LONGITUDE_MAX, c.bits)) &&
           (north == 0 || passes(a->centre.latitude + north * reach.latitude, c.row, north, cells,
                                 LATITUDE_MAX, c.bits));
}

/* Steps to the east and to the north. */
static const int8_t NEIGHBOURS[GEO_RANGES_MAX][2] = {{0, 0}, {0, 1},  {0, -1}, {1, 0},  {-1, 0},
                                                     {1, 1}, {-1, 1}, {1, -1}, {-1, -1}};

/* The cell of the centre, in a grid so coarse that it and its neighbours cover the area. */
static struct grid_cell central_cell(const struct area *a)
{
    /* The centre of a polygon around a pole lies beyond the map. */
    if (!point_is_valid(a->centre)) {
        return (struct grid_cell){.bits = 1};
    }
    for (unsigned bits = grid_bits(a);; bits--) {
        struct grid_cell c = cell_at(a->centre, LATITUDE_MAX, bits);
        bool covers = true;

        for (size_t i = 1; i <= 4; i++) {
            covers = covers && !reaches_past(a, c, NEIGHBOURS[i][0], NEIGHBOURS[i][1], 1);
        }
        if (covers || bits == 1) {
            return c;
        }
    }
}

size_t area_spans(const struct area *a, struct score_span spans[static GEO_RANGES_MAX])
{
    struct grid_cell c = central_cell(a);
    uint64_t mask = (UINT64_C(1) << c.bits) - 1;
    unsigned shift = 2 * (BITS - c.bits);
    size_t n = 0;

    for (size_t i = 0; i < GEO_RANGES_MAX; i++) {
        int east = (int)NEIGHBOURS[i][0], north = (int)NEIGHBOURS[i][1];
        struct grid_cell next = {(c.column + (uint64_t)east) & mask,
                                 (c.row + (uint64_t)north) & mask, c.bits};
        uint64_t code = interleave(i == 0 ? c : next);
        bool is_needed = c.bits == 1 || reaches_past(a, c, east, north, 0);

        spans[n] = (struct score_span){(double)(code << shift), (double)((code + 1) << shift)};
        for (size_t k = 0; k < n; k++) {
            is_needed = is_needed && spans[k].from != spans[n].from;
        }
        n += is_needed;
    }
    return n;
}
