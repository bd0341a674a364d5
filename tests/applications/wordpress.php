<?php
// Runs one step in the WordPress of the current folder: wordpress.php install|write|browse

function check($actual, $expected) {
    if ($actual !== $expected) {
        throw new Exception('expected ' . var_export($expected, true) . ', got ' . var_export($actual, true));
    }
}

function titles($query) {
    return array_column((new WP_Query($query))->posts, 'post_title');
}

function step_install() {
    wp_install('Bakery', 'admin', 'admin@example.com', false, '', 'secret');
    check(is_blog_installed(), true);
    // An upgrade compares the tables with their definitions.
    check(dbDelta(wp_get_db_schema(), false), []);
}

function step_write() {
    wp_set_current_user(1);
    $bread = wp_create_category('Bread');
    foreach (['Rye' => 30, 'Wheat' => 4, 'Spelt 🍞' => 200] as $title => $price) {
        $post = wp_insert_post([
            'post_title' => $title, 'post_content' => "A loaf of $title", 'post_status' => 'publish',
            'post_date' => '2020-03-0' . strlen("$price") . ' 10:00:00', 'post_category' => [$bread],
            'tags_input' => ['fresh'], 'meta_input' => ['price' => $price],
        ]);
    }
    $draft = wp_insert_post(['post_title' => 'Draft']);
    check(get_post($draft)->post_date_gmt, '0000-00-00 00:00:00');
    wp_update_post(['ID' => $post, 'post_content' => 'A sweet loaf']);
    check(count(wp_get_post_revisions($post)), 1);
    wp_insert_comment(['comment_post_ID' => $post, 'comment_content' => 'Tasty', 'comment_author' => 'Ann']);
    check(is_int(wp_create_user('ann', 'secret', 'ann@example.com')), true);
    set_transient('ovens', [1, 2], 60);
    delete_expired_transients(true);
    wp_cache_flush();

    check(get_transient('ovens'), [1, 2]);
    check(get_comments_number($post), '1');
    check(count_users()['total_users'], 2);
    $page = new WP_Query(['category_name' => 'bread', 'posts_per_page' => 2]);
    check([$page->post_count, $page->found_posts], [2, 3]);
    check(titles(['s' => 'SWEET loaf']), ['Spelt 🍞']);
    check(titles(['year' => 2020, 'monthnum' => 3, 'day' => 2, 'tag' => 'fresh']), ['Rye']);
    $dear = ['key' => 'price', 'value' => 10, 'compare' => '>', 'type' => 'NUMERIC'];
    check(titles(['meta_query' => [$dear], 'orderby' => 'meta_value_num', 'order' => 'ASC']), ['Rye', 'Spelt 🍞']);
    check(str_contains(wp_get_archives(['echo' => false]), 'March 2020'), true);
    check(str_contains(get_calendar(true, false), '<table'), true);
    wp_delete_post($draft, true);
    check(get_post($draft), null);
}

function step_browse() {
    $form = ['log' => 'admin', 'pwd' => 'secret'];
    $cookies = wp_remote_post(wp_login_url(), ['body' => $form, 'redirection' => 0, 'timeout' => 60])['cookies'];
    $pages = [
        '' => 'Wheat', '?s=sweet' => 'Spelt', '?m=202003' => 'Rye', '?feed=rss2' => 'Rye',
        '?rest_route=/wp/v2/comments' => 'Tasty', 'wp-admin/' => 'At a Glance', 'wp-admin/edit.php' => 'Wheat',
        'wp-admin/post-new.php' => 'auto-draft', 'wp-admin/edit-comments.php' => 'Tasty',
        'wp-admin/users.php' => 'ann@example.com', 'wp-admin/upload.php' => 'Media Library',
        'wp-admin/edit-tags.php?taxonomy=category' => 'Bread', 'wp-admin/export.php?download=true' => 'Tasty',
    ];
    foreach ($pages as $path => $text) {
        $response = wp_remote_get(home_url("/$path"), ['cookies' => $cookies, 'timeout' => 60]);
        check([$path, str_contains(wp_remote_retrieve_body($response), $text)], [$path, true]);
    }
}

$step = $argv[1];
if ($step === 'install') {
    define('WP_INSTALLING', true);
}
// WordPress ends the program with status 0 when it cannot continue.
$is_done = false;
register_shutdown_function(function () use (&$is_done) {
    $is_done || exit(1);
});
$_SERVER['HTTP_HOST'] = '127.0.0.1';
require 'wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
// The machine may have a mail server, which must get no mail.
add_filter('pre_wp_mail', '__return_true');
"step_$step"();
$is_done = true;
