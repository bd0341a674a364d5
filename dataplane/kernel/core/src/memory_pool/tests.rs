//! Tests of the memory pool: limits hold, all bytes are released, and no request waits forever.

use super::*;
use futures::future::join_all;
use std::time::Duration;

const LONG: Duration = Duration::from_secs(30);
const MIB: u64 = 1 << 20;

#[tokio::test]
async fn small_requests_never_wait() {
    let pool = MemoryPool::new(MIB, 0, LONG);
    let mut large = Reservation::of(&pool);
    large.take(MIB + GRAIN).await.expect("room");
    let mut waiting = Reservation::of(&pool);
    assert!(!waiting.try_take(GRAIN + 1));
    let mut small = Reservation::of(&pool);
    assert!(small.try_take(GRAIN));
    small.cover(GRAIN);
    assert!(small.is_free());
}

#[tokio::test]
async fn all_reserved_memory_returns_to_the_pool() {
    let pool = MemoryPool::new(MIB, 0, LONG);
    let mut reservation = Reservation::of(&pool);
    reservation.take(MIB / 2).await.expect("room");
    assert!(reservation.try_take(GRAIN));
    assert!(pool.used() > 0);
    drop(reservation);
    let mut covered = Reservation::of(&pool);
    covered.cover(3 * MIB);
    assert_eq!(pool.used(), 3 * MIB - GRAIN, "what is there is counted");
    assert!(!Reservation::of(&pool).try_take(2 * GRAIN));
    covered.cover(5);
    assert_eq!(pool.used(), 0);
    drop(covered);
    assert_eq!((pool.used(), pool.waiter_count()), (0, 0));
}

#[tokio::test]
async fn waiters_are_served_in_order() {
    let pool = MemoryPool::new(4 * MIB, 0, LONG);
    let mut first = Reservation::of(&pool);
    first.take(4 * MIB).await.expect("room");
    let order = Arc::new(Mutex::new(Vec::new()));
    let waits = (0..4).map(|number| {
        let (pool, order) = (Arc::clone(&pool), Arc::clone(&order));
        async move {
            let mut reservation = Reservation::of(&pool);
            // The second asks for little, and gets it no sooner.
            let bytes = if number == 1 { 2 * GRAIN } else { 3 * MIB };
            reservation.take(bytes).await.expect("its turn comes");
            order.lock().push(number);
        }
    });
    let release = async {
        while pool.waiter_count() < 4 {
            tokio::task::yield_now().await;
        }
        assert!(
            !Reservation::of(&pool).try_take(2 * GRAIN),
            "nobody passes the line"
        );
        drop(first);
    };
    tokio::join!(join_all(waits), release);
    assert_eq!(*order.lock(), [0, 1, 2, 3]);
    assert_eq!(pool.used(), 0);
}

#[tokio::test]
async fn a_waiter_that_times_out_or_is_cancelled_leaves_the_queue() {
    let pool = MemoryPool::new(MIB, 0, Duration::from_millis(1));
    let mut large = Reservation::of(&pool);
    large.take(MIB).await.expect("room");
    let mut late = Reservation::of(&pool);
    assert_eq!(late.take(MIB).await, Err(Full));
    assert_eq!(pool.waiter_count(), 0);
    let mut leaving = Reservation::of(&pool);
    assert!(
        futures::poll!(std::pin::pin!(leaving.take(MIB))).is_pending(),
        "no room"
    );
    drop(leaving);
    assert_eq!(pool.waiter_count(), 0);
    drop(large);
    late.take(MIB).await.expect("room again");
    assert_eq!(pool.counts(), (2, 1));
}

/// Far more 2 MiB bodies than fit in the pool arrive in interleaved pieces.
#[tokio::test]
async fn partial_reservations_do_not_deadlock() {
    let pool = MemoryPool::new(8 * MIB, 2 * MIB, LONG);
    let bodies = (0..40).map(|_| {
        let pool = Arc::clone(&pool);
        async move {
            let mut reservation = Reservation::of(&pool);
            for _ in 0..32 {
                reservation.take(MIB / 16).await.expect("its turn comes");
                assert!(pool.used() <= 8 * MIB);
                tokio::task::yield_now().await;
            }
        }
    });
    join_all(bodies).await;
    assert!(pool.counts().0 > 0, "they had to wait");
    assert_eq!((pool.used(), pool.waiter_count()), (0, 0));
}

#[tokio::test]
async fn one_database_leaves_pool_memory_for_others() {
    let pool = MemoryPool::new(8 * MIB, 0, LONG);
    let of_a_database = || Reservation::for_database(&pool, Some(orion_api::DatabaseId::random()));
    let mut half = of_a_database();
    let (mut elder, mut waiting) = (half.another(), half.another());
    assert!(half.try_take(4 * MIB + GRAIN));
    assert!(half.try_take(GRAIN), "alone it has no such limit");
    assert!(!elder.try_take(MIB));
    elder.take(MIB).await.expect("one at a time goes on");
    let mut waits = std::pin::pin!(waiting.take(MIB));
    assert!(futures::poll!(&mut waits).is_pending());
    assert!(of_a_database().try_take(2 * MIB), "it passes the line");
    drop(half);
    waits.await.expect("its database has room again");
}
