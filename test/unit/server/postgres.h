/*
 * postgres.h - as much of PostgreSQL's headers as src/store/shared/watch*.c need, for their unit test and the simulator.
 *
 * Before and after each access to shared memory unit_interleave() may run what other processes do meanwhile.
 */
#ifndef POSTGRES_H
#define POSTGRES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

typedef uint8_t uint8;
typedef uint16_t uint16;
typedef uint32_t uint32;
typedef uint64_t uint64;
typedef int64_t int64;
typedef size_t Size;

#define Min(a, b) ((a) < (b) ? (a) : (b))
#define Max(a, b) ((a) > (b) ? (a) : (b))
#define CHECK_FOR_INTERRUPTS()
#define pg_usleep(microseconds)
#define MAXALIGN(length) (((uintptr_t) (length) + 7) & ~(uintptr_t) 7)

/* The program has these. */
extern void unit_interleave(void);
extern void *palloc(Size size);
extern void pfree(void *pointer);

typedef struct pg_atomic_uint32
{
	uint32 value;
} pg_atomic_uint32;

typedef struct pg_atomic_uint64
{
	uint64 value;
} pg_atomic_uint64;

static inline uint64 pg_atomic_read_u64(pg_atomic_uint64 *atomic)
{
	uint64 value;

	unit_interleave();
	value = atomic->value;
	unit_interleave();
	return value;
}

static inline void pg_atomic_write_u64(pg_atomic_uint64 *atomic, uint64 value)
{
	unit_interleave();
	atomic->value = value;
	unit_interleave();
}

#define pg_atomic_init_u64(atomic, number) ((atomic)->value = (number))
#define pg_atomic_init_u32(atomic, number) ((atomic)->value = (number))
#define pg_read_barrier()
#define pg_write_barrier()
#define pg_memory_barrier()

#endif /* POSTGRES_H */
